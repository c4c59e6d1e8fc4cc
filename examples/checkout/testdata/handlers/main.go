// Command handlers is the checkout saga written with handlers. It tests held replies across crashes.
package main

import weir "github.com/weir-run/weir/sdk/go"

func init() {
	weir.Handle("shop/order#place", place, order)
	weir.Handle("shop/order#cancel", cancel, order)
	weir.HandleRead("shop/order#get", getOrder, order)
	weir.HandleInternal("shop/order#reserved", reserved, order)
	weir.HandleResult("shop/order#charged", charged, order)
	weir.HandleResult("shop/order#refunded", refunded, order)

	weir.Handle("shop/item#restock", restock, item)
	weir.HandleRead("shop/item#get", getItem, item)
	weir.HandleInternal("shop/item#reserve", reserve, item)
	weir.HandleInternal("shop/item#release", release, item)
}

func main() {}
