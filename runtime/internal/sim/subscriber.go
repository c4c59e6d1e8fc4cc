package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// SubscriptionGeneration replaces the state reads by a subscriber.
const SubscriptionGeneration = 96

const (
	subscriberPolls = 100
	countHandler    = "count"
)

// drawSubscriber plans one subscriber, because several would be answered in an order that no seed
// determines. It plans no move to a savepoint, which may take a count back.
func (p *plan) drawSubscriber(r *rand.Rand) {
	p.subscribes, p.reads, p.moves = true, 1, 0
	p.kills, p.inputs = p.kills+r.IntN(2), max(p.inputs, maxInputs/2)
}

// withCountHandler gives the source a read-only handler.
func withCountHandler(m runtimetest.Module) runtimetest.Module {
	m = slices.Clone(m)
	m[0].Handlers = []functions.HandlerSpec{{Name: countHandler, Access: abi.AccessRead}}
	m[0].Run = func(c *runtimetest.Call) error {
		if functions.Ext(c.Ext, functions.TagReadOnly) == nil {
			return source(c)
		}
		c.Reply(strconv.AppendInt(nil, c.Int(count), 10))
		return nil
	}
	return m
}

// subscribe follows the count of a source, through each TaskManager in turn. Each result is judged as
// a read that began when the previous result was committed.
func (w *world) subscribe(r reading) {
	var after router.Cursor
	r.committed = 0 // the first result may come from an attempt that was replaced
	for try := range subscriberPolls {
		if w.scheduler.hold(nil, client, "client/subscriber") == died {
			return
		}
		p := w.front.Load()
		at := try % len(p.tasks)
		ctx, cancel := context.WithTimeout(p.hosts[at].ctx, router.WatchWait+time.Second+1)
		answer, _ := p.tasks[at].Dispatch(ctx, &router.Call{
			Namespace: "default", Type: workload.Source, Key: []byte(workload.SourceKey(r.source)), Handler: countHandler,
			Watch: &router.Watch{ID: 1, After: after},
		})
		if cancel(); answer.Cursor == nil {
			time.Sleep(betweenTries)
			continue
		}
		var err error
		if r.shown, err = strconv.Atoi(string(answer.Body)); err != nil {
			w.violate("reads", "a subscriber got %q, %v", answer.Body, answer.Problem)
		}
		w.mu.Lock()
		w.readings = append(w.readings, r)
		w.mu.Unlock()
		after, r.committed = *answer.Cursor, r.shown
	}
}
