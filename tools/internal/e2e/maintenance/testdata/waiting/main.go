// Command waiting has workflows, a paged map and table rows. It is built with the old release's SDK.
package main

import (
	"fmt"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

var (
	seen    = weir.Map[string, int64]("seen")
	tickets = weir.Int64("tickets")
)

func total(c *weir.Call) (sum int64) {
	for _, n := range seen.All(c) {
		sum += n
	}
	return sum
}

func book(c *weir.Call, round int64) error {
	for i := range 100 { // enough for a paged index
		seen.Set(c, fmt.Sprintf("%d-%030d", round, i), 1)
	}
	c.Egress("entries").PutJSON(c.Key(), map[string]any{"key": c.Key(), "round": round})
	c.Egress("totals").PutJSON(c.Key(), map[string]any{"total": total(c)})
	c.Egress("ads/out").PutString(c.Key(), fmt.Sprint("booked ", round))
	c.SendSignal("ads/collect", c.Key(), "round", round)
	return nil
}

// collect takes a ticket for each round, so its journal gets entries from both releases.
func collect(wf *weir.Workflow, _ string) (string, error) {
	var text string
	for {
		signal := weir.Signal[int64](wf, "round")
		if winner, err := weir.Race(signal, wf.Timer(time.Hour)); err != nil || winner == 1 {
			return "timed out", err
		}
		round, err := signal.Get()
		if err != nil || round < 0 {
			return text, err
		}
		ticket, err := weir.Invoke[int64](wf, "ads/ticket", wf.Key(), "").Get()
		if err != nil {
			return "", err
		}
		text += fmt.Sprintf(" %d:%d", round, ticket)
		wf.Emit("ads/out", wf.Key(), fmt.Sprint("ticket ", ticket))
	}
}

func init() {
	weir.Egresses("ads/out", "entries", "totals")
	weir.Handle("ads/ledger", book)
	weir.HandleRead("ads/ledger#total", func(c *weir.Call) error { return c.ReplyJSON(total(c)) })
	weir.Handle("ads/ticket", func(c *weir.Call, _ string) error {
		tickets.Set(c, tickets.Get(c)+1)
		return c.ReplyJSON(tickets.Get(c))
	})
	weir.HandleWorkflow("ads/collect", collect)
	weir.HandleWorkflow("ads/parent", func(wf *weir.Workflow, _ string) (string, error) {
		text, err := weir.Invoke[string](wf, "ads/collect", wf.Key(), "").Get()
		wf.Emit("ads/out", wf.Key(), "collected"+text)
		return text, err
	})
}

func main() {}
