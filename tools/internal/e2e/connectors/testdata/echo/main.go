// Command echo counts the messages of each key, and writes their values to the egress out.
package main

import (
	"strconv"

	weir "github.com/weir-run/weir/sdk/go"
)

var count = weir.Int64("count")

func init() {
	weir.Handle("test/echo", func(c *weir.Call, value []byte) error {
		if string(value) == "count" {
			return c.ReplyString("<" + strconv.FormatInt(count.Get(c), 10) + ">")
		}
		count.Set(c, count.Get(c)+1)
		c.Egress("out").PutBytes(c.Key(), value)
		return nil
	})
}

func main() {}
