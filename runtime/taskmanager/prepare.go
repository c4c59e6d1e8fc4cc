package taskmanager

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/executor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

// reachLimit is how long a Kafka cluster may take to answer before a version that needs it is refused: a broker that restarts is back,
// or another one leads. Whoever deploys waits for that.
const reachLimit = 10 * time.Second

// prepare loads another version's modules and makes every task's instances, so that the switch at the barrier is a swap.
// It runs beside the worker's loop, which takes what it made.
func (w *worker) prepare(ctx context.Context, c *wire.Prepare) {
	p, err := plan.Link(ctx, w.attempt.Job, &c.Version, w.config.Modules)
	ready := make([]*executor.Instances, len(w.local))
	for i := range ready {
		if err == nil {
			ready[i], err = executor.NewInstances(p, w.guestLog(w.local[i].scope.ID))
		}
	}
	w.events.Put(func() error {
		w.preparing--
		w.linked = append(w.linked, p)
		if w.closing {
			for _, r := range ready {
				r.Close()
			}
			return nil
		}
		if err == nil {
			err = w.program.HandOver(p)
		}
		if err == nil && w.asked != c.ID { // it would take the place of a later one
			err = errors.New("another version was deployed meanwhile")
		}
		answer := &wire.Prepared{Attempt: w.attempt, ID: c.ID}
		if err != nil {
			answer.Error = err.Error()
		} else {
			w.upcoming = p
		}
		for i, t := range w.local {
			switch {
			case err == nil:
				t.commands.Put(command{ready: ready[i]})
			case ready[i] != nil:
				ready[i].Close()
			}
		}
		w.send(answer)
		return nil
	})
}

// rehearse says whether another attempt could run a version: its modules load, and its brokers answer. It runs beside the worker's
// loop, and leaves the tasks alone.
func (w *worker) rehearse(ctx context.Context, c *wire.Prepare) {
	answer := &wire.Prepared{Attempt: w.attempt, ID: c.ID}
	p, err := plan.Link(ctx, w.attempt.Job, &c.Version, w.config.Modules)
	if err != nil {
		answer.Error = err.Error()
	} else if err := w.reach(ctx, p); err != nil {
		answer.Away = err.Error()
	}
	switch {
	case ctx.Err() != nil: // what it has found says nothing
		p.Close()
		return
	case err == nil && answer.Away == "": // the modules stay loaded for that attempt
		w.events.Put(func() error { w.linked = append(w.linked, p); return nil })
	default:
		p.Close()
	}
	w.send(answer)
}

// reach returns when every Kafka cluster of a version has answered, or names one that does not.
func (w *worker) reach(ctx context.Context, p *plan.Plan) error {
	if w.config.Reach == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reachLimit)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	for _, c := range p.Clusters {
		group.Go(func() error {
			if err := w.config.Reach(ctx, c.Spec); err != nil {
				return w.manager.noAnswer(c.Spec, err)
			}
			return nil
		})
	}
	return group.Wait()
}

// prepareLanes opens the lanes of tasks that the next attempt will add here, while this one runs.
func (w *worker) prepareLanes(ctx context.Context, c *wire.Prepare, clusters []*plan.Cluster) {
	ctx, cancel := context.WithTimeout(ctx, reachLimit)
	defer cancel()
	spare := w.lanes.OpenSpare(ctx, clusters, c.Tasks)
	w.events.Put(func() error {
		w.lanes.AddSpare(spare)
		if !w.closing {
			w.send(&wire.Prepared{Attempt: w.attempt, ID: c.ID})
		}
		return nil
	})
}
