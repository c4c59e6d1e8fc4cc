// Command echo counts the messages of each key, and writes their values to the egress out.
package main

import weir "github.com/weir-run/weir/sdk/go"

var count = weir.Int64("count")

func init() {
	weir.Handle("test/echo", func(c *weir.Call, value []byte) error {
		count.Set(c, count.Get(c)+1)
		c.Egress("out").Put(c.Key(), value)
		return nil
	})
}

func main() {}
