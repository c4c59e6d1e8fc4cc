package jobmanager

import (
	"fmt"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/health"
)

// manifestWrite is a write in progress, during which the master cannot describe its job.
type manifestWrite struct {
	since time.Time
	job   JobView // as of the start of the write
}

// stalled returns the job's view if the write is overdue. w may be nil.
func (w *manifestWrite) stalled() (JobView, bool) {
	if w == nil || time.Since(w.since) < health.StallAfter {
		return JobView{}, false
	}
	view := w.job
	view.Stalled = fmt.Sprintf("the checkpoint storage has not completed a write for %v", time.Since(w.since).Round(time.Second))
	return view, true
}
