// The guest of the event-time conformance scenario. lib.rs and main.ts do the same.
package main

import (
	"fmt"
	"strings"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

var prefix = weir.Config("prefix")

func emit(c *weir.Call, format string, args ...any) error {
	c.Egress("out").PutString("k", fmt.Sprintf(format, args...))
	return nil
}

// parse reads "KEY TIME" or "mark TIME".
func parse(c *weir.Call, item string, out weir.Collector) error {
	var key string
	var at int64
	if _, err := fmt.Sscan(item, &key, &at); err != nil {
		return err
	}
	if key == "mark" {
		out.EmitWatermark(time.UnixMilli(at))
		return nil
	}
	c.SetEventTime(time.UnixMilli(at))
	out.Collect(prefix.Get(c)+key, at)
	return nil
}

func init() {
	weir.MapStep("test/lower", func(s string) (string, error) { return strings.ToLower(s), nil })
	weir.FlatMapStep("test/split", func(s string) ([]string, error) { return strings.Split(s, ","), nil })
	weir.FilterStep("test/filter", func(s string) bool { return s != "skip" })
	weir.Step("test/parse", parse)

	weir.HandleFullWindow("test/all", weir.Tumbling(100*time.Millisecond), weir.FullWindow[int64]{
		Fire: func(c *weir.Call, w weir.Window, all []int64) error {
			return emit(c, "all %d %d", w.End.UnixMilli(), len(all))
		},
	})
	weir.EventTime("test/all", "test/alarm")

	weir.HandleWindow("test/sum", weir.Session(10*time.Millisecond), weir.Aggregation[int64, int64]{
		Add:   func(_ *weir.Call, sum, n int64) (int64, error) { return sum + n, nil },
		Merge: func(a, b int64) int64 { return a + b },
		Late:  func(c *weir.Call, n int64) error { return emit(c, "late %d %v", n, c.Late()) },
		Fire: func(c *weir.Call, w weir.Window, sum int64) error {
			c.Send("test/alarm", c.Key(), sum)
			return emit(c, "sum %s %d-%d %d", c.Key(), w.Start.UnixMilli(), w.End.UnixMilli(), sum)
		},
	})

	weir.Handle("test/alarm", func(c *weir.Call, n int64) error {
		for _, token := range []string{"replaced", "replaced", "canceled"} {
			c.At(c.EventTime().Add(5*time.Millisecond)).Token(token).Send("test/alarm#ring", c.Key(), n)
		}
		c.Cancel("canceled")
		return nil
	})
	weir.HandleInternal("test/alarm#ring", func(c *weir.Call, n int64) error {
		c.Send("test/all", "all", n)
		return emit(c, "ring %d %d %v", c.EventTime().UnixMilli(), c.Watermark().UnixMilli(), c.InputEnded())
	})
	weir.EventTime("test/alarm", "test/sum")
	weir.Egresses("out")
}

func main() {}
