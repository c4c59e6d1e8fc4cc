package taskmanager

import (
	"context"
	"errors"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"golang.org/x/sync/errgroup"
)

// reachLimit is how long a Kafka cluster may take to respond before a version that needs it is
// refused. It covers a broker restart or a leader change.
const reachLimit = 10 * time.Second

// prepare starts preparing for a new version in the background, while the tasks keep running.
func (w *worker) prepare(ctx context.Context, group *errgroup.Group, c *wire.Prepare) {
	if !c.Restart {
		w.versions.begin(c.ID)
		group.Go(func() error { w.prepareSwitch(ctx, c); return nil })
		return
	}
	clusters, stale := w.versions.current.Clusters, w.lanes.TakeSpare()
	group.Go(func() error {
		stale.Close(w.log) // lanes from an abandoned rescale may be fenced by now
		if len(c.Tasks) > 0 {
			w.prepareLanes(ctx, c, clusters)
		} else {
			w.checkVersion(ctx, c)
		}
		return nil
	})
}

// prepareSwitch loads a version and creates every task's instances, so that the switch at the
// barrier is only a swap.
func (w *worker) prepareSwitch(ctx context.Context, c *wire.Prepare) {
	p, err := w.manager.config.linkPlan(ctx, w.attempt.Job, &c.Version)
	instances := make([]*guest.Instances, len(w.tasks))
	for i, t := range w.tasks {
		if err == nil {
			instances[i], err = guest.NewInstances(p, t.scope.Warnings.JobLog(w.guestLog(t)))
		}
	}
	w.events.Put(func() {
		answer := &wire.Prepared{Attempt: w.attempt, ID: c.ID}
		if err = w.versions.finish(c.ID, p, err); err != nil {
			answer.Error, answer.NoSecret = err.Error(), lacksSecret(err)
		}
		for i, t := range w.tasks {
			if err != nil || w.closing {
				instances[i].Close()
			} else {
				t.commands.Put(command{upcoming: instances[i]})
			}
		}
		if !w.closing {
			w.send(answer)
		}
	})
}

// switchTo accepts calls for a new version's functions right after its barrier, because the client
// that deployed it may learn of the commit before this worker does. If the epoch is aborted, the
// tasks keep the version and the next epoch commits it.
func (w *worker) switchTo(version int) {
	if p := w.versions.switchTo(version); p != nil {
		w.gateway.plan.Store(p)
		w.manager.front.open(w.gateway, p)
	}
}

// prepareLanes opens the lanes of tasks that the next attempt will add here, while this one runs.
func (w *worker) prepareLanes(ctx context.Context, c *wire.Prepare, clusters []*plan.Cluster) {
	ctx, cancel := context.WithTimeout(ctx, reachLimit)
	defer cancel()
	spare := w.lanes.OpenSpare(ctx, clusters, c.Tasks)
	w.events.Put(func() {
		w.lanes.AddSpare(spare)
		if !w.closing {
			w.send(&wire.Prepared{Attempt: w.attempt, ID: c.ID})
		}
	})
}

// checkVersion tells the JobManager whether a new attempt could run a version: its modules load and
// its brokers respond.
func (w *worker) checkVersion(ctx context.Context, c *wire.Prepare) {
	answer := &wire.Prepared{Attempt: w.attempt, ID: c.ID}
	p, err := w.manager.config.linkPlan(ctx, w.attempt.Job, &c.Version)
	if err != nil {
		answer.Error, answer.NoSecret = err.Error(), lacksSecret(err)
	} else if err := w.reach(ctx, p); err != nil {
		answer.Away = err.Error()
	}
	switch {
	case ctx.Err() != nil: // the result is meaningless
		p.Close()
		return
	case err == nil && answer.Away == "": // keep the modules loaded for that attempt
		w.events.Put(func() { w.versions.hold(p) })
	default:
		p.Close()
	}
	w.send(answer)
}

// reach waits until all of a version's Kafka clusters respond, or names one that does not.
func (w *worker) reach(ctx context.Context, p *plan.Plan) error {
	if w.manager.config.Reach == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reachLimit)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	for _, c := range p.Clusters {
		group.Go(func() error {
			if err := w.manager.config.Reach(ctx, c.Spec); err != nil {
				return w.manager.noAnswer(c.Spec, err)
			}
			return nil
		})
	}
	return group.Wait()
}

// linkPlan is plan.Link with the job's secrets resolved.
func (c *Config) linkPlan(ctx context.Context, uid string, v *wire.Version) (*plan.Plan, error) {
	p, err := plan.Link(ctx, uid, v, c.Modules)
	if err != nil {
		return p, err
	}
	if p.Settings, err = v.Job.ResolveConfig(c.Secrets); err != nil {
		return p, secretError{err}
	}
	return p, nil
}

// secretError marks a secret that is missing here, although the JobManager has it. Kubernetes updates
// a mounted Secret in each pod at another time.
type secretError struct{ error }

func lacksSecret(err error) bool { return errors.As(err, new(secretError)) }
