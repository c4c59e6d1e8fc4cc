package sim

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// completed checks a savepoint that counts from now on: it is whole, it is a consistent cut, and the output of its epoch is out.
func (w *world) completed(name string) {
	savepoint := path.Base(path.Dir(name))
	s, err := checkpoint.ReadSavepoint(context.Background(), w.disk, savepoint)
	if err == nil && s.State == checkpoint.SavepointFailed {
		return
	}
	if err == nil {
		err = s.Verify(context.Background(), w.disk)
	}
	if err == nil && s.Job == hoardJob { // the other checks describe the job "sim"
		return
	}
	var values map[stateKey][]byte
	if err == nil {
		values, err = w.state(s.Manifest())
	}
	if err == nil {
		err = w.consistent(s.Manifest(), values)
	}
	if err != nil {
		w.violate("savepoint", "%s: %v", savepoint, err)
		return
	}
	w.reach("savepoint")
	m := w.manifests.get(s.Checkpoint)
	if m == nil || m.UID != s.UID || w.options.Broker != nil {
		return // it was deleted, and its numbers are another's
	}
	for i := range m.Lanes {
		for _, outbox := range m.Lanes[i].Outboxes {
			if w.logs.markers[m.Lanes[i].ID] < outbox.Number {
				w.violate("savepoint", "%s is complete, and outbox %d of lane %s is not out", savepoint, outbox.Number, m.Lanes[i].ID)
			}
		}
	}
}

// save makes a savepoint of the job as it is.
func (w *world) save() bool {
	if !w.idle() || w.moving {
		return false
	}
	name := fmt.Sprintf("save-%d", w.wishes)
	w.wishFor("savepoint "+name, func(ctx context.Context, jobs *jobmanager.Manager) error {
		_, err := jobs.CreateSavepoint(ctx, jobName, name)
		return err
	})
	return true
}

// care does what a person does who looks after the jobs.
func (w *world) care() {
	w.sides.turn = !w.sides.turn
	switch {
	case w.backups.lost && !w.isRestored():
		w.restoreBackup()
	case w.backups.lost || len(w.sides.all) > 0 && w.sides.turn:
		w.careForSides()
	case w.moving:
		w.move()
	case !w.redrive():
		w.revive()
	}
}

// beginMove has the job moved from here on.
func (w *world) beginMove() bool {
	if w.epochs > 0 && !w.moving {
		w.scheduler.note("the job is to be moved")
		w.moving = true
		w.moves++
		w.changeKeyGroups()
	}
	return w.epochs > 0
}

// move goes on with a move of the job: it is stopped with a savepoint, deleted, and made anew from that. A person who was cut off in
// the middle looks how far it has come.
func (w *world) move() {
	p, move := w.front.Load(), w.moves
	prefix, parallelism := fmt.Sprintf("move-%d-", move), 1+w.random.IntN(4)
	name := fmt.Sprint(prefix, w.wishes)
	w.wishFor("move by "+name, func(ctx context.Context, jobs *jobmanager.Manager) error {
		view, err := jobs.Job(ctx, jobName)
		gone := isKind(err, "unknown-job")
		if err != nil && !gone {
			return err
		}
		if !gone && strings.HasPrefix(view.From, prefix) {
			if view.State != jobmanager.Running && view.State != jobmanager.Sleeping { // a first attempt that fails leaves nothing of it
				return revived(ctx, jobs, view.State)
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			w.moved = move
			return nil
		}
		made, err := complete(ctx, jobs, prefix)
		if err != nil {
			return err
		}
		if err := p.comes("move"); err != nil {
			return err
		}
		if made == "" {
			_, err := jobs.StopWithSavepoint(ctx, jobName, name)
			return err // the next look goes on
		}
		if !gone {
			w.manifests.goes(view.UID)
			if err := jobs.Delete(ctx, jobName); err != nil {
				return err
			}
		}
		_, err = jobs.Deploy(ctx, w.job(parallelism, 1), jobmanager.DeployOptions{Savepoint: made, AllowNonRestoredState: w.plan.has("redeploys")})
		return err
	})
}

// revived resumes the job when it does not run by itself.
func revived(ctx context.Context, jobs *jobmanager.Manager, state jobmanager.JobState) error {
	if state != jobmanager.Failed && state != jobmanager.Suspended {
		return nil
	}
	_, err := jobs.Resume(ctx, jobName)
	return err
}

// complete is a savepoint that counts, of those whose names begin so; empty: there is none.
func complete(ctx context.Context, jobs *jobmanager.Manager, prefix string) (string, error) {
	views, err := jobs.Savepoints(ctx)
	for i := range views {
		if views[i].State == string(checkpoint.SavepointComplete) && strings.HasPrefix(views[i].Name, prefix) {
			return views[i].Name, err
		}
	}
	return "", err
}

func isKind(err error, kind string) bool {
	var p *router.Problem
	return errors.As(err, &p) && p.Type == kind
}
