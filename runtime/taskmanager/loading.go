package taskmanager

import (
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// commitLoads passes the loads of a committed checkpoint to the gateway and the tasks, until all
// are done.
func (w *worker) commitLoads(committed checkpoint.Loads) {
	if len(committed) == 0 {
		return
	}
	unfinished := func(load checkpoint.Load) bool { return load.Stage != checkpoint.LoadDone }
	if before := w.gateway.loads.Swap(&committed); slices.Equal(*before, committed) && !slices.ContainsFunc(committed, unfinished) {
		return
	}
	for _, t := range w.tasks {
		t.commands.Put(command{loads: &committed})
	}
}

// loading reports whether a load, a replay or the catch-up after a start is in progress.
func (t *task) loading() bool {
	return t.scope.Loading || t.scope.CatchUp.Active || t.scope.HeldAt != 0
}

func (t *task) commitLoads(committed checkpoint.Loads) {
	t.timerWait.Commit(committed)
	t.ingress.CommitLoads(committed)
	if t.scope.HeldAt == 0 && loading.ReplaysBackup(committed) { // requests wait for one more checkpoint
		t.scope.Changed()
		t.worker.want(wire.Want{Now: true})
	}
}

// advanceReplay does a turn's extra work while a replay or a catch-up holds timers.
func (t *task) advanceReplay() {
	t.scope.Report.NoteTimers(t.scope.CatchUp.Active || t.scope.HeldAt != 0, t.scope.Now)
	if t.timerWait.Check(t.paused) {
		t.worker.want(wire.Want{Now: true})
	}
	if t.scope.HeldAt == 0 {
		return
	}
	t.calls.RetryDue()
	if t.ingress.CheckReplay(t.paused) {
		t.worker.want(wire.Want{Now: true})
	}
}

// checkLoaded returns the refusal for a request that a replay or http.after holds back, or nil. That
// setting applies neither to webhooks, which have their own, nor to operators.
func (g *gateway) checkLoaded(job *functions.Job, call *router.Call) *router.Answer {
	loads := g.loads.Load()
	if loads != nil && loading.HoldsRequests(*loads, job) {
		return new(refusal(http.StatusServiceUnavailable, "job-not-running", "the job is replaying its input",
			"the job was restored, and takes requests after its replay (see weir jobs); the request had no effect; retry"))
	}
	if len(job.HTTP.After) == 0 || call.Redrive || call.Policy == router.Trusted {
		return nil
	}
	if loads == nil {
		return new(notDelivered())
	}
	return loading.Refusal(*loads, job.HTTP.After)
}

// hasUnmarkedLoad reports whether the job awaits an ingress that an earlier version read without
// marking its messages. Any message in the checkpoint may then belong to the initial data.
func hasUnmarkedLoad(job *functions.Job, m *checkpoint.Manifest) bool {
	return slices.ContainsFunc(job.Awaited(), func(id string) bool {
		return m.Loads.Of(id).Ingress == "" && (m.Totals == nil || m.Totals.Incomplete || m.Totals.Ingresses[id].Read > 0)
	})
}
