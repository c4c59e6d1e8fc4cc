package sim

import (
	"bytes"
	"context"

	"github.com/weir-run/weir/runtime/jobmanager"
)

// misfit names the module of every version that does not fit the job's state, and of no other.
const misfit = "misfit"

// deployMisfit deploys a version with another type of a state, or other key groups. It is refused. When that is at once, nothing is written or sent
// for it; when the JobManager was busy, at least no file ever tells of it.
func (w *world) deployMisfit() bool {
	if !w.idle() || w.moving || w.epochs == 0 { // it would be the first version
		return false
	}
	job := w.job(1+w.random.IntN(4), 1)
	module := &job.Modules[0]
	module.File, module.Digest = misfit, misfit
	if w.random.IntN(2) == 0 {
		job.KeyGroups *= 2
	} else {
		module.Description.Functions[w.random.IntN(2)].States[count].Type = "string"
	}
	held := w.scheduler.held()
	w.wishFor("deploy what does not fit", func(ctx context.Context, jobs *jobmanager.Manager) error {
		_, err := jobs.Deploy(ctx, job, jobmanager.DeployOptions{})
		if err == nil {
			w.violate("refusal", "a version that does not fit is deployed")
		}
		return err
	})
	if now := w.scheduler.held(); w.idle() && now != held {
		w.violate("refusal", "a version is refused, and %d operations wait where %d did", now, held)
	}
	return true
}

// mentions checks a file that has become durable.
func (w *world) mentions(name string, content []byte) {
	if w.plan.has("misfits") && bytes.Contains(content, []byte(misfit)) {
		w.violate("refusal", "%s tells of a version that does not fit", name)
	}
}
