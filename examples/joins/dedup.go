package main

import (
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

var muted = weir.Int64("muted")

func init() {
	weir.Handle("shop/alert", func(c *weir.Call, alert Event) error {
		if muted.Exists(c) {
			return nil
		}
		muted.Set(c, 1)
		c.At(c.EventTime().Add(7*24*time.Hour)).SendString("shop/alert#unmute", c.Key(), "")
		c.Egress("notified").Timestamp(c.EventTime()).PutJSON(c.Key(), alert)
		return nil
	}, muted)
	weir.HandleInternal("shop/alert#unmute", func(c *weir.Call, _ string) error {
		muted.Delete(c)
		return nil
	}, muted)
	weir.Ordered("shop/alert")
}
