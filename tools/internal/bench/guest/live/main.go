// Command live is a counter with a read-only handler, for the tests and benchmarks of subscriptions.
package main

import (
	"strconv"

	weir "github.com/weir-run/weir/sdk/go"
)

const (
	round    = 500
	feedKeys = 100_000
)

var count = weir.Int64("count")

func init() {
	weir.Handle("bench/hit", hit)
	weir.HandleRead("bench/hit#get", func(c *weir.Call) error { return c.Reply(count.Get(c)) })
	weir.Handle("bench/feed", feed)
}

func hit(c *weir.Call, add int64) error {
	n := count.Get(c) + add
	if count.Set(c, n); c.Origin() == weir.FromRequest {
		return c.Reply(n)
	}
	return nil
}

// feed sends messages to random counters, in rounds, and then counts its completion.
func feed(c *weir.Call, left int64) error {
	if left <= 0 {
		c.Send("bench/hit", c.Key(), 1)
		return nil
	}
	var key [16]byte
	for range min(left, round) {
		c.Send("bench/hit", string(strconv.AppendUint(key[:0], c.Rand().Uint64N(feedKeys), 10)), 1)
	}
	c.Send("bench/feed", c.Key(), left-round)
	return nil
}

func main() {}
