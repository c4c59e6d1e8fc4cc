// Command orders is an ordinary function: a JSON event in, a struct as state, a JSON record out.
package main

import weir "github.com/weir-run/weir/sdk/go"

type Item struct {
	SKU   string `json:"sku"`
	Qty   int64  `json:"qty"`
	Cents int64  `json:"cents"`
}

type Order struct {
	ID       string `json:"id"`
	Customer string `json:"customer"`
	Country  string `json:"country"`
	Time     int64  `json:"time"`
	Gift     bool   `json:"gift"`
	Items    []Item `json:"items"`
}

type Profile struct {
	Orders    int64  `json:"orders"`
	Cents     int64  `json:"cents"`
	LastOrder string `json:"lastOrder"`
	Country   string `json:"country"`
}

var profile = weir.JSON[Profile]("profile")

func init() {
	weir.Ingress("orders", "shop/customer")
	weir.Egresses("weir-out")
	weir.Handle("shop/customer", func(c *weir.Call, o Order) error {
		p := profile.Get(c)
		p.Orders++
		for _, item := range o.Items {
			p.Cents += item.Qty * item.Cents
		}
		p.LastOrder, p.Country = o.ID, o.Country
		profile.Set(c, p)
		c.Egress("weir-out").PutJSON(c.Key(), p)
		return nil
	})
}

func main() {}
