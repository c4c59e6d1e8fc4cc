// Command more has four functions that use timers, messages, lists and plain computation.
// bench/peers/flink/MoreFunctions.java has the same functions for Flink.
package main

import (
	"sort"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

type Event struct {
	ID       string `json:"id"`
	Merchant string `json:"merchant"`
	Request  string `json:"request"`
	Cents    int64  `json:"cents"`
}

var (
	count   = weir.Int64("count")
	amounts = weir.List[int64]("amounts")
	text    = weir.String("text")
)

func next(c *weir.Call) int64 {
	n := count.Get(c) + 1
	count.Set(c, n)
	return n
}

func distance(a, b string) int64 {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return int64(row[len(b)])
}

func init() {
	weir.Handle("mix/idle", func(c *weir.Call, e Event) error {
		c.After(30*time.Minute).Token("idle").SendJSON(c.Function(), c.Key(), Event{})
		c.Egress("out").Put(c.Key(), next(c))
		return nil
	}, count)
	weir.Handle("mix/rekey", func(c *weir.Call, e Event) error {
		next(c)
		c.SendJSON("second/merchant", e.Merchant, e)
		return nil
	}, count)
	weir.Handle("second/merchant", func(c *weir.Call, e Event) error {
		c.Egress("out").Put(c.Key(), next(c))
		return nil
	}, count)
	weir.Handle("mix/median", func(c *weir.Call, e Event) error {
		amounts.Append(c, e.Cents)
		amounts.Drop(c, amounts.Len(c)-30)
		var all []int64
		for _, n := range amounts.All(c) {
			all = append(all, n)
		}
		sort.Slice(all, func(i, j int) bool { return all[i] < all[j] })
		c.Egress("out").Put(c.Key(), all[len(all)/2])
		return nil
	}, amounts)
	weir.Handle("mix/similar", func(c *weir.Call, e Event) error {
		c.Egress("out").Put(c.Key(), distance(text.Get(c), e.Request))
		text.Set(c, e.Request)
		return nil
	}, text)
}

func main() {}
