package taskmanager

import (
	"bytes"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
)

// openSchedules opens the schedules that a task reads: those whose address it owns. So one task has each, however many there
// are, and a run never leaves it.
func (w *worker) openSchedules(t *task, positions map[string][]router.Position) error {
	for i := range w.program.Job.Schedules {
		s := &w.program.Job.Schedules[i]
		if w.owner([]byte(s.Key)) != t {
			continue
		}
		spec := &functions.Ingress{ID: s.ID, Topics: []functions.IngressTopic{{Topic: s.ID, ValueType: s.ValueType, Targets: []functions.TypeName{s.Target}}}}
		source, err := w.config.Ingress(&IngressRequest{
			Job: w.job, Spec: spec, Schedule: s, Task: t.scope.ID, Tasks: t.scope.Tasks, Positions: positions[s.ID], Started: len(positions[s.ID]) > 0, Log: t.scope.Log,
		})
		if err != nil {
			return fmt.Errorf("open schedule %s: %w", s.ID, err)
		}
		t.ingresses = append(t.ingresses, ingress{
			spec: spec, source: source, routes: w.program.Routes(spec), timed: true, alone: s.Overlap == functions.OverlapSkip,
			consumed: map[router.Partition]router.Position{}, lag: map[router.Partition]int64{},
		})
	}
	return nil
}

// overlaps says whether the message of an earlier run still waits here, for its turn or for another attempt. It takes a look at
// the whole mailbox, which is small when an ingress is polled.
func (t *task) overlaps(in *ingress, record *router.Record) bool {
	if waits(in, record.Key, t.queue.Chunks()) {
		return true
	}
	return waits(in, record.Key, t.queue.Parked(in.routes[0].Targets[0], record.Key))
}

func waits(in *ingress, key []byte, queued [][]byte) bool {
	var m functions.Message
	for _, chunk := range queued {
		for len(chunk) > 0 {
			n, err := functions.ParseMessage(chunk, &m)
			if err != nil {
				return false // who takes it out says so
			}
			// A topic may have the schedule's name.
			if m.Kind == functions.KindIngress && m.Target == in.routes[0].Targets[0] && bytes.Equal(m.Key, key) && output.OriginTopic(m.Ext) == in.spec.ID {
				return true
			}
			chunk = chunk[n:]
		}
	}
	return false
}
