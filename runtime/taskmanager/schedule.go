package taskmanager

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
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
		t.ingress.AddSchedule(s, spec, source)
	}
	return nil
}
