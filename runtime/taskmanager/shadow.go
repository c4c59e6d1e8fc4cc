package taskmanager

import (
	"context"
	"errors"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/dryrun"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
)

var errShadow = plan.Fatal(errors.New("a shadow cannot use it, because it could have external effects"))

// grantedTo returns the Config that a version's worker uses. This is the one place that denies a
// shadow external effects: tasks reach the outside only through a Config's adapters, and a shadow
// gets only those listed here. Code that forgets dryrun.Recorder therefore leaves an effect out of
// the comparison, but cannot perform it.
func (c *Config) grantedTo(v *wire.Version) *Config {
	if v.Shadow == nil {
		return c
	}
	return &Config{
		Storage: c.Storage, State: c.State, Modules: c.Modules, Host: c.Host, Link: c.Link, Log: c.Log, Secrets: c.Secrets,
		Offers: c.Offers, Tracing: c.Tracing, Spill: c.Spill, LittleBytes: c.LittleBytes, QuietFailures: c.QuietFailures,

		Egress: func(*EgressRequest) (router.Egress, error) { return dryrun.Egress{}, nil },
		Ingress: func(r *IngressRequest) (router.Ingress, error) {
			if !r.Spec.Replayable() || r.Spec.Group != "" { // other sources may acknowledge what they read
				return nil, errShadow
			}
			return c.Ingress(r)
		},
		Encoder: func(ctx context.Context, job *functions.Job, e *functions.Egress) (router.Encoder, error) {
			if e.Registry != nil || c.Encoder == nil { // an encoder may register its schema
				return nil, errShadow
			}
			return c.Encoder(ctx, job, e)
		},
	}
}

// callable returns the ownerKey of each function of a job that clients can invoke. A shadow has
// none, because calls go to the live job.
func callable(job *functions.Job) (keys []string) {
	if shadow.IsFork(job.Name) {
		return nil
	}
	for i := range job.Modules {
		for _, t := range job.Modules[i].Types() {
			keys = append(keys, ownerKey(job.Namespace, t.String()))
		}
	}
	return keys
}

// backendOf returns the state backend of a version.
func backendOf(v *wire.Version) string {
	if v.Shadow == nil {
		return v.Job.State.Kind()
	}
	return strings.TrimPrefix(v.Job.State.Kind(), shadow.BackendPrefix)
}

// timersFirst reports whether a shadow's task must fire timers before it accepts more input. Both
// forks work in one order, to get the same results: due timers, records, then event-time timers.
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
