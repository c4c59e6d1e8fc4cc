// Command counter counts the messages of each key and writes the count to the egress out. The values
// "timer" and "slow" also set a timer and use CPU. The value in the setting skip fails.
package main

import (
	"crypto/sha256"
	"errors"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

var (
	count = weir.Int64("count")
	skip  = weir.Config("skip")
)

func init() {
	weir.Handle("test/counter", func(c *weir.Call, value []byte) error {
		switch string(value) {
		case skip.Get(c):
			return errors.New("skipped")
		case "timer":
			c.After(9*time.Second).SendString("test/counter", c.Key(), "fired")
		case "slow":
			var sum [sha256.Size]byte
			for range 150 {
				sum = sha256.Sum256(sum[:])
			}
		}
		count.Set(c, count.Get(c)+1)
		c.Egress("out").Put(c.Key(), count.Get(c))
		return nil
	})
}

func main() {}
