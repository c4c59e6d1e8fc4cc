package taskmanager

import (
	"context"
	"errors"
	"fmt"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// introduction asks a worker to report its tasks to a new leader.
type introduction struct{}

func (w *worker) introduce() {
	r := &wire.Running{Attempt: w.attempt, Address: w.manager.config.Address, Trigger: w.epochs.LastTrigger, Steady: w.steady()}
	for _, t := range w.tasks {
		r.Tasks = append(r.Tasks, t.scope.ID)
	}
	if w.versions.current != nil {
		r.Version = w.versions.current.Version
	}
	w.send(r)
}

// steady reports whether a new leader can take the attempt over: it is running, and is neither
// ending nor changing version.
func (w *worker) steady() bool {
	return !w.closing && w.phase == started && !w.epochs.Ending() && w.versions.stable()
}

// adopt hands the attempt to a new leader, which knows which undecided epochs were committed. The
// others are aborted. All tasks seal for the highest trigger, so that they agree on it.
func (w *worker) adopt(ctx context.Context, c *wire.Adopt) error {
	if c.Number < w.epochs.Last.Number {
		return fmt.Errorf("checkpoint %d was committed, but the latest in storage is %d; the checkpoint storage was rolled back", w.epochs.Last.Number, c.Number)
	}
	for _, t := range w.tasks {
		if !t.scope.FlatMaps.Swap(!c.PagedMaps) && !c.PagedMaps { // it would commit a tree without recording that
			return errors.New("part of the cluster runs an older release, without paged maps; restarting from the last checkpoint")
		}
		if !t.scope.NoTransfers.Swap(!c.WindowTransfers) && !c.WindowTransfers && w.versions.current.HasWindows {
			return errors.New("part of the cluster runs an older release, without window transfers; restarting from the last checkpoint")
		}
	}
	if !c.SharedTransactions && w.versions.current.SharesTransactions() {
		return errors.New("part of the cluster runs an older release, without shared transactions; restarting from the last checkpoint")
	}
	w.term.Store(c.Term)
	w.cancelAlignment()
	w.gateway.drain.closed.Store(false) // the new leader may not end the attempt
	w.gateway.drain.done.Store(nil)
	for _, e := range w.epochs.Live() {
		switch {
		case e.Number != 0 && e.Number <= c.Number:
			w.gateway.committed(e.Trigger, e.Number)
			if err := w.complete(ctx, &wire.Complete{Attempt: w.attempt, Trigger: e.Trigger, Number: e.Number, EventTime: c.EventTime, Loads: c.Loads, LettersFull: c.LettersFull}); err != nil {
				return err
			}
		default:
			w.abort(e.Trigger)
		}
	}
	if c.Trigger > w.epochs.LastTrigger {
		w.epochs.Trigger(&wire.Trigger{Trigger: c.Trigger}, nil)
		w.seal(wire.Barrier{Trigger: c.Trigger})
		w.abort(c.Trigger)
	}
	answer := &wire.Adopted{Attempt: w.attempt, Unresolved: w.epochs.Unresolved, Published: w.lanes.Progress()}
	w.log.Info("attempt continues under a new JobManager", "term", c.Term)
	w.send(answer)
	return nil
}
