// Command sql creates the state that the scenario sql queries.
package main

import (
	"strconv"

	weir "github.com/weir-run/weir/sdk/go"
)

const round = 500

var (
	shop   = weir.String("shop")
	amount = weir.Int64("amount")
)

func init() {
	// fill creates the keys below n in descending order, so key 0 is the last.
	weir.Handle("bench/fill", func(c *weir.Call, n int64) error {
		for range min(n, round) {
			n--
			c.Send("bench/order", strconv.FormatInt(n, 10), n)
		}
		if n > 0 {
			c.Send("bench/fill", c.Key(), n)
		}
		return nil
	}, weir.Stateless)
	weir.Handle("bench/order", func(c *weir.Call, n int64) error {
		shop.Set(c, "shop-"+strconv.FormatInt(n%1000, 10))
		amount.Set(c, n)
		return nil
	}, shop, amount)
}

func main() {}
