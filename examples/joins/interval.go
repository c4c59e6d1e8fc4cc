package main

import (
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

// Event is a click, a purchase or an alert.
type Event struct {
	ID string `json:"id"`
}

// Attribution pairs a purchase with a click that came at most an hour before it.
type Attribution struct {
	Purchase string `json:"purchase"`
	Click    string `json:"click"`
}

var clicks = weir.Map[string, bool]("clicks") // the IDs of the last hour

func init() {
	weir.Handle("shop/user#click", func(c *weir.Call, click Event) error {
		clicks.Set(c, click.ID, true)
		c.At(c.EventTime().Add(time.Hour)).SendString("shop/user#expire", c.Key(), click.ID)
		return nil
	}, clicks)
	weir.Handle("shop/user#purchase", func(c *weir.Call, purchase Event) error {
		for click := range clicks.All(c) {
			c.Egress("attributed").Timestamp(c.EventTime()).PutJSON(c.Key(), Attribution{purchase.ID, click})
		}
		return nil
	}, clicks)
	weir.HandleInternal("shop/user#expire", func(c *weir.Call, click string) error {
		clicks.Delete(c, click)
		return nil
	}, clicks)
	weir.Ordered("shop/user", "click")
}
