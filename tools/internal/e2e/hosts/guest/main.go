// Command guest counts the messages of each key, and returns and writes each count.
package main

import (
	"strconv"

	weir "github.com/weir-run/weir/sdk/go"
)

var (
	count = weir.Int64("count")
	last  = weir.String("last") // lets a client choose the size of a checkpoint
)

func init() {
	weir.Handle("test/count", func(c *weir.Call, value []byte) error {
		n := count.Get(c) + 1
		count.Set(c, n)
		last.Set(c, string(value))
		text := strconv.FormatInt(n, 10)
		c.Egress("out").PutString(c.Key(), `{"key":"`+c.Key()+`","n":`+text+`}`)
		return c.ReplyString(text)
	})
}

func main() {}
