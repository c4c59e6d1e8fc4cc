package taskmanager

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
)

// throttled is an egress that acknowledges nothing until the test does.
type throttled struct {
	tasktest.Sink
	pending []func(error)
}

func (e *throttled) Send(_ []byte, done func(error)) { e.pending = append(e.pending, done) }
func (e *throttled) Delay() string                   { return "quota exceeded" }

func TestStatsReportWhyAndHowLongOutputWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		task, egress := unseenKeys(t, false), &throttled{}
		task.scope.Plan.Clusters[0].Egress = egress
		for range 2 {
			keepWaiting(t, task, 0)
			time.Sleep(time.Minute)
		}
		if s := task.worker.stats(); s.UnsentFor != 2*time.Minute || !slices.Equal(s.Delays, []string{"quota exceeded"}) {
			t.Errorf("unsent for %v because of %q", s.UnsentFor, s.Delays)
		}
		for _, done := range egress.pending {
			done(nil)
		}
		if s := task.worker.stats(); s.UnsentFor != 0 {
			t.Errorf("unsent for %v after all acknowledgements", s.UnsentFor)
		}
	})
}
