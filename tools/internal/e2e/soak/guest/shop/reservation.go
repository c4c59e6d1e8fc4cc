package shop

import (
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

// registerReservations registers a function whose keys expire unless a record confirms them.
func registerReservations() {
	finish := func(outcome string) func(*weir.Call, string) error {
		return func(c *weir.Call, _ string) error {
			c.Cancel("expire")
			c.Egress("results").PutJSON(c.Key(), result{Kind: "reservation", ID: c.Key(), Value: outcome})
			return nil
		}
	}
	weir.Handle("shop/reservation#hold", func(c *weir.Call, seconds int64) error {
		c.After(time.Duration(seconds)*time.Second).Token("expire").SendString("shop/reservation#expire", c.Key(), "")
		return c.ReplyString("held")
	})
	weir.HandleInternal("shop/reservation#confirm", finish("confirmed"))
	weir.HandleInternal("shop/reservation#expire", finish("expired"))
}
