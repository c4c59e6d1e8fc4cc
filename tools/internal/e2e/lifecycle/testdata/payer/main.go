// Command payer pays each order that it receives, and writes the order with the count of its key.
package main

import (
	"fmt"

	weir "github.com/weir-run/weir/sdk/go"
)

var (
	count    = weir.Int64("count")
	payments = weir.Service("payments")
)

func init() {
	weir.Edition(3)
	weir.Handle("test/payer", func(c *weir.Call, order []byte) error {
		count.Set(c, count.Get(c)+1)
		payments.Call(c, weir.Request{Path: "/pay", Body: order, Handler: "paid"})
		c.Egress("out").PutString(c.Key(), fmt.Sprint(string(order), " ", count.Get(c)))
		return nil
	})
	weir.HandleResult("test/payer#paid", func(c *weir.Call, r weir.Result) error {
		c.Egress("receipts").PutString(c.Key(), string(r.Body))
		return r.Err
	})
}

func main() {}
