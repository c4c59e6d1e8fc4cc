package sim

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

const (
	subscriberPolls = 100
	countHandler    = "count"
)

func (w *world) startSubscriber() {
	r := reading{source: uint16(w.random.IntN(w.plan.sources))}
	w.scheduler.note("subscribe to source %d", r.source)
	w.clients.Go(func() { w.subscribe(r) })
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
// a read that began when the previous result was committed. The first may come from a replaced attempt.
func (w *world) subscribe(r reading) {
	var after router.Cursor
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
		if r.committed > 0 && r.shown > r.committed {
			w.reach("subscription update")
		}
		after, r.committed = *answer.Cursor, r.shown
	}
}
