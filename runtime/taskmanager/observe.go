package taskmanager

import (
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// observe handles the parts of a query that turn on capture and sampling in the tasks.
func (w *worker) observe(q *wire.Query, answer *wire.Answer) {
	now := time.Now()
	for _, t := range w.tasks {
		if q.Watch != nil {
			if function, known := w.versions.current.IDs[q.Watch.Function]; known {
				t.executor.Capture.Watch(q.Watch, function, now.UnixMilli())
				answer.Watching = true
			}
		}
		if q.Heat {
			from, to := t.scope.Range()
			answer.Heat = append(answer.Heat, t.executor.Heat.Read(now, from, to, t.scope.Groups))
		}
	}
}

// sendCaptured sends the invocations that a checkpoint has committed, as an Answer to no query.
func (g *gateway) sendCaptured(trigger, number uint64) {
	var captured []wire.Captured
	now := time.Now().UnixMilli()
	for _, t := range g.tasks() {
		captured = append(captured, t.executor.Capture.Commit(trigger, number, now)...)
	}
	if len(captured) > 0 {
		g.send(&wire.Answer{Attempt: g.attempt, Captured: captured})
	}
}
