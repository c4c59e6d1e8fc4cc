// Command pending keeps work unfinished during an upgrade. It is built with the old release's SDK.
package main

import (
	"fmt"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

var (
	bank = weir.Service("bank")
	seen = weir.Map[string, int64]("seen")
)

func emit(c *weir.Call, format string, args ...any) error {
	c.Egress("ads/out").PutString(c.Key(), fmt.Sprintf(format, args...))
	return nil
}

// list collects the messages of a window.
func list(name string) weir.Aggregation[int64, []int64] {
	return weir.Aggregation[int64, []int64]{
		Add:   func(_ *weir.Call, all []int64, n int64) ([]int64, error) { return append(all, n), nil },
		Merge: func(a, b []int64) []int64 { return append(a, b...) },
		Fire:  func(c *weir.Call, _ weir.Window, all []int64) error { return emit(c, "%s %v", name, all) },
	}
}

func init() {
	weir.Egresses("ads/out")
	weir.HandleWindow("ads/tumbling", weir.Tumbling(4*time.Second), list("tumbling"))
	weir.HandleWindow("ads/sliding", weir.Sliding(6*time.Second, 2*time.Second), list("sliding"))
	weir.HandleWindow("ads/session", weir.Session(1500*time.Millisecond), list("session"))
	weir.HandleWindow("ads/count", weir.Count(3), list("count"))
	weir.Handle("ads/map", func(c *weir.Call, round int64) error {
		for i := range 100 { // enough for a paged index
			seen.Set(c, fmt.Sprintf("%d-%030d", round, i), 1)
		}
		var total int64
		for _, n := range seen.All(c) {
			total += n
		}
		return emit(c, "map %d", total)
	})
	weir.Handle("ads/order#pay", func(c *weir.Call, _ string) error {
		bank.Call(c, weir.Request{Path: "/" + c.Key(), Handler: "paid"})
		return weir.Hold(c, "pay")
	})
	weir.HandleResult("ads/order#paid", func(c *weir.Call, r weir.Result) error {
		emit(c, "paid %d", r.Status)
		return weir.Complete(c, "pay", weir.Response{Status: r.Status, Body: r.Body})
	})
}

func main() {}
