package taskmanager

import (
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
)

// The tasks of a shadow do a round's work in a fixed order, so that both forks get the same results:
// due timers, then records, then event-time timers.

// backendOf returns the state backend of a version.
func backendOf(v *wire.Version) string {
	if v.Shadow == nil {
		return v.Job.State.Kind()
	}
	return strings.TrimPrefix(v.Job.State.Kind(), shadow.BackendPrefix)
}

// timersFirst reports whether a shadow's task must fire timers before it accepts more input.
func (t *task) timersFirst() bool {
	return t.scope.Plan.Shadow != nil && t.timers.Due() <= t.scope.Now && !t.stopped && t.takesMessages() && !t.blocked()
}

// limitToRound keeps a shadow's snapshot from treating the end of a round as the end of time. Timers
// beyond the target neither fire nor keep the job running.
func (t *task) limitToRound(s *snapshot.Snapshot) {
	target := t.scope.Plan.Shadow
	if target == nil {
		return
	}
	s.Delayed = t.timers.Due() <= target.Now || t.calls.Pending() > 0
	if s.Progress == nil {
		return
	}
	s.Progress.Input = functions.NoWatermark
	if s.Done {
		s.Progress.Input = target.Watermark
	}
	for _, e := range t.timers.Events() {
		s.Delayed = s.Delayed || e.Due() <= target.Watermark
	}
}
