package integration_test

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/runtime/runtimetest"
)

func TestTimersOfSeveralFunctionsFillABatchWhileMessagesAreQueued(t *testing.T) {
	const keys = 100
	forward := func(c *runtimetest.Call, _ int) { c.Send("t/sink", c.Key, []byte("fired")) }
	module := runtimetest.Module{
		{Type: "t/entry", Run: func(c *runtimetest.Call) error {
			for key := range keys {
				c.Send("t/first", strconv.Itoa(key), c.Value)
				c.Send("t/second", strconv.Itoa(key), c.Value)
			}
			return nil
		}},
		periodCounter("t/first", 20, forward),
		periodCounter("t/second", 10, forward),
		{Type: "t/sink", Run: func(c *runtimetest.Call) error { c.Put("out", c.Key, c.Value); return nil }},
	}
	synctest.Test(t, func(t *testing.T) {
		c := start(t, module)
		produceAt(c, "a", 5)
		c.Deploy(bounded(c, 1, "t/entry"))
		settlesOn(t, c, slices.Repeat([]string{"fired"}, 2*keys)...)
	})
}
