package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// defaultReconcile is how long a JobManager that begins to lead waits for the tasks of a job that may run: TaskManagers look
	// for it every second, and a takeover is to be over within five.
	defaultReconcile = 3 * time.Second
	// adoptTries bounds the entries that a leader who was replaced, and does not know yet, may write meanwhile. No task listens to
	// it any more, so that it is one epoch at most, and what other leaders in between have done.
	adoptTries = 8
)

// takeover is an attempt that began under another leader, on its way to this one: first its tasks report, then they are told
// what is committed and answer.
type takeover struct {
	reports   map[string]*wire.Running // by TaskManager
	ours      bool                     // the attempt is in an entry of our term, and tasks have been told
	published map[string]uint64        // by lane
}

// reported takes notice of tasks that run. With the last of them the attempt is this leader's; when it cannot be, it ends.
func (j *master) reported(ctx context.Context, from string, r *wire.Running) error {
	t := j.takeover
	if _, works := j.tasks.workers[from]; works && j.life.HasTasks() {
		return nil // it was told of us more than once
	}
	if t == nil || t.ours {
		j.env.dismiss(from, r)
		return nil
	}
	t.reports[from] = r
	if !r.Steady || r.Version != j.store.record.Current {
		j.events.note(eventlog.NotTakenOver, fmt.Sprintf("attempt %d ends, or changes its version, in taskmanager %s", r.Attempt.Attempt, from))
		return j.fire(ctx, lifecycle.TakeoverFailed)
	}
	tasks := 0
	for _, r := range t.reports {
		tasks += len(r.Tasks)
	}
	if tasks < j.store.version().Job.Parallelism {
		return nil
	}
	return j.adopt(ctx)
}

// adopt makes the attempt ours by an entry of our term, and tells its tasks.
func (j *master) adopt(ctx context.Context) error {
	t := j.takeover
	places, ok := t.places(j.store.version().Job.Parallelism)
	if !ok {
		j.events.note(eventlog.NotTakenOver, "two TaskManagers report the same task")
		return j.fire(ctx, lifecycle.TakeoverFailed)
	}
	if err := j.overwrite(ctx); err != nil {
		return err
	}
	t.ours = true
	j.status.waitingFor = ""
	j.notify(ctx, lifecycle.TakeoverRecorded)
	j.tasks.adopt(places, t.trigger())
	return nil
}

// places is where each task is; false when that is not clear.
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

// trigger is the last one that any task may have sealed for.
func (t *takeover) trigger() (last uint64) {
	for _, r := range t.reports {
		last = max(last, r.Trigger)
	}
	return last
}

// overwrite writes the first entry of our term, behind whatever other leaders have written since the job was read.
func (j *master) overwrite(ctx context.Context) error {
	var err error
	for range adoptTries {
		j.store.claimedBy = 0
		j.store.manifests = checkpoint.OpenLog(j.env.config.Storage, registry.FilesPrefix(j.store.record.UID))
		latest, unread := j.store.manifests.Latest(ctx)
		if unread != nil {
			return unread
		}
		if latest == nil || latest.Attempt != j.store.attempt.Attempt || latest.Final || latest.Version != j.store.record.Current {
			return errBehind
		}
		j.store.manifest, j.store.term = latest, j.store.manifests.Term()+1
		if err = j.append(ctx, repeat(latest, time.Now()), lifecycle.WriteFailed); !errors.Is(err, errBehind) {
			return err
		}
	}
	return err
}

// adopted counts answers; with the last one epochs are cut again.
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
	j.epochs.coordinator.Resume(time.Now(), j.store.manifest, t.published, t.trigger())
	j.events.note(eventlog.TakenOver, fmt.Sprintf("its tasks go on behind checkpoint %d", j.store.manifest.Number))
	return j.fire(ctx, lifecycle.TasksAdopted)
}

// publish notes what a lane has published while the attempt is being taken over.
func (t *takeover) publish(lane string, number uint64) {
	t.published[lane] = max(t.published[lane], number)
}

// abandon ends what was found running, because another attempt begins, or none.
func (j *master) abandon() {
	if j.takeover == nil {
		return
	}
	for from, r := range j.takeover.reports {
		j.env.dismiss(from, r)
	}
	j.takeover = nil
}

// collecting reports whether a takeover is still waiting for reports. t may be nil.
func (t *takeover) collecting() bool { return t != nil && !t.ours }
