// Command shop writes 50 numbered rows for each request, and replies with the last number.
package main

import weir "github.com/weir-run/weir/sdk/go"

var count = weir.Int64("count")

func init() {
	weir.Handle("shop/order", func(c *weir.Call, _ int64) error {
		for range 50 {
			count.Set(c, count.Get(c)+1)
			c.Egress("out").PutJSON(c.Key(), map[string]any{"k": c.Key(), "n": count.Get(c)})
		}
		return c.Reply(count.Get(c))
	})
}

func main() {}
