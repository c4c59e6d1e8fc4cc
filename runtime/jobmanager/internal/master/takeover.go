package master

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/runtime/jobmanager/internal/tasklink"
)

const (
	// adoptTries bounds the conflicts with replaced leaders. Tasks no longer obey those, so each
	// can write at most one more epoch.
	adoptTries = 8
)

// takeover is the adoption of an attempt that started under another leader. First the tasks report;
// then they are told what is committed, and confirm.
type takeover struct {
	reports   map[string]*wire.Running // by TaskManager
	ours      bool                     // this term has written a manifest for the attempt
	published map[string]uint64        // by lane
}

// reported records running tasks. When all have reported, the attempt is adopted.
func (j *master) reported(ctx context.Context, from string, r *wire.Running) error {
	t := j.takeover
	if _, works := j.tasks.workers[from]; works && j.life.HasTasks() {
		return nil // a duplicate report
	}
	if t == nil || t.ours {
		tasklink.Dismiss(j.env.Endpoint, from, r)
		return nil
	}
	t.reports[from] = r
	if !r.Steady || r.Version != j.store.Record().Current {
		j.events.note(eventlog.NotTakenOver, fmt.Sprintf("attempt %d is ending or changing its version in taskmanager %s", r.Attempt.Attempt, from))
		return j.fire(ctx, lifecycle.TakeoverFailed)
	}
	tasks := 0
	for _, r := range t.reports {
		tasks += len(r.Tasks)
	}
	if tasks < j.store.Version().Job.Parallelism {
		return nil
	}
	return j.adopt(ctx)
}

// adopt fences the previous leader with a manifest and notifies the tasks.
func (j *master) adopt(ctx context.Context) error {
	t := j.takeover
	places, ok := t.places(j.store.Version().Job.Parallelism)
	if !ok {
		j.events.note(eventlog.NotTakenOver, "two TaskManagers report the same task")
		return j.fire(ctx, lifecycle.TakeoverFailed)
	}
	if err := j.overwrite(ctx); err != nil {
		return err
	}
	t.ours = true
	j.events.stopWaiting()
	j.notify(ctx, lifecycle.TakeoverRecorded)
	j.tasks.adopt(places, t.trigger())
	return nil
}

// places returns the location of each task, or false if the reports conflict.
func (t *takeover) places(tasks int) ([]wire.Place, bool) {
	places := make([]wire.Place, tasks)
	for from, r := range t.reports {
		for _, task := range r.Tasks {
			if task < 0 || task >= tasks || places[task].Endpoint != "" {
				return nil, false
			}
			places[task] = wire.Place{Endpoint: from, Address: r.Address}
		}
	}
	return places, true
}

// trigger returns the highest trigger that any task has seen.
func (t *takeover) trigger() (last uint64) {
	for _, r := range t.reports {
		last = max(last, r.Trigger)
	}
	return last
}

// overwrite writes this term's first manifest, after any that other leaders have added.
func (j *master) overwrite(ctx context.Context) error {
	var err error
	for range adoptTries {
		if err := j.store.TakeOver(ctx); err != nil {
			return err
		}
		err = j.append(ctx, manifests.Repeat(j.store.Manifest(), time.Now()), lifecycle.WriteFailed)
		if !errors.Is(err, jobstore.ErrOvertaken) {
			return err
		}
	}
	return err
}

// adopted counts confirmations. Checkpoints resume after the last.
func (j *master) adopted(ctx context.Context, from string, a *wire.Adopted) error {
	t := j.takeover
	if j.life.Phase() != lifecycle.Deploying || t == nil {
		return nil
	}
	if a.Unresolved != "" {
		j.epochs.starts.update(a.Unresolved, time.Now())
	}
	for lane, number := range a.Published {
		t.publish(lane, number)
	}
	if !j.tasks.responded(from) {
		return nil
	}
	j.takeover = nil
	j.openAttempt()
	j.epochs.coordinator.Resume(time.Now(), j.store.Manifest(), t.published, t.trigger())
	j.events.note(eventlog.TakenOver, fmt.Sprintf("tasks continue from checkpoint %d", j.store.Manifest().Number))
	return j.fire(ctx, lifecycle.TasksAdopted)
}

// publish notes what a lane has published while the attempt is being taken over.
func (t *takeover) publish(lane string, number uint64) {
	t.published[lane] = max(t.published[lane], number)
}

// abandon ends the takeover, if any, and halts the tasks that have reported.
func (j *master) abandon() {
	if j.takeover == nil {
		return
	}
	if job := &j.store.Version().Job; job.Standby > 0 {
		j.tasks.survivors, _ = j.takeover.places(job.Parallelism)
	}
	for from, r := range j.takeover.reports {
		tasklink.Dismiss(j.env.Endpoint, from, r)
	}
	j.takeover = nil
}

// collecting reports whether a takeover is still waiting for reports. t may be nil.
func (t *takeover) collecting() bool { return t != nil && !t.ours }
