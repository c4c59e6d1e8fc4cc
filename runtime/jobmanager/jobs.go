package jobmanager

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deadletters"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// loadWait is how long a listing waits for a new leader to load its jobs.
const loadWait = 5 * time.Second

// Jobs lists all jobs by name.
func (m *Manager) Jobs(ctx context.Context) ([]JobView, error) {
	loading, cancel := context.WithTimeout(ctx, loadWait)
	defer cancel()
	m.jobs.AwaitLoaded(loading)
	if err := m.Ready(ctx); err != nil {
		return nil, err
	}
	jobs := slices.DeleteFunc(slices.Clone(m.jobs.All()), func(h *master.Handle) bool { return shadow.IsFork(h.Name) })
	views := make([]JobView, len(jobs))
	var group errgroup.Group // during a storage outage, each job takes a second
	for i, h := range jobs {
		group.Go(func() (err error) {
			if views[i], err = h.ListView(ctx); h.Gone(err) {
				return nil
			}
			views[i].TaskStates = nil
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(views, func(v JobView) bool { return v.Name == "" }), nil
}

// Job describes one job; its figures are asked of its tasks.
func (m *Manager) Job(ctx context.Context, name string) (JobView, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return JobView{}, err
	}
	h.History.AwaitLoaded(ctx)
	view, err := h.View(ctx)
	if err != nil || view.State != Running {
		return view, err
	}
	view.Schedules = api.NewScheduleViews(h.Spec().Schedules, time.Now())
	return view, nil
}

// Versions lists the versions that are kept, the oldest first.
func (m *Manager) Versions(ctx context.Context, name string) ([]VersionView, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return nil, err
	}
	record, err := h.Record(ctx)
	if err != nil {
		return nil, err
	}
	views := []VersionView{}
	for _, v := range record.Versions {
		views = append(views, VersionView{Version: v.Number, CreatedAt: v.CreatedAt, Current: v.Number == record.Current, Spec: v.Job, DeploymentPlan: v.Plan, Provenance: v.Provenance})
	}
	return views, nil
}

// Lanes shows the publishers of a job's exactly-once output.
func (m *Manager) Lanes(ctx context.Context, name string) ([]LaneView, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return nil, err
	}
	answers := h.Stats(ctx)
	info, err := h.Inspect(ctx)
	if err != nil {
		return nil, err
	}
	addresses := jobspec.Addresses(&info.Version.Job)
	live := map[string]wire.Lane{}
	for _, a := range answers {
		for _, lane := range a.Stats.Lanes {
			live[lane.ID] = lane
		}
	}
	views := []LaneView{}
	if info.Manifest == nil { // the log is damaged, or in doubt until a new term reads it
		return views, nil
	}
	for _, lane := range info.Manifest.Lanes {
		view := LaneView{ID: lane.ID, Task: lane.Task, Cluster: addresses[lane.Cluster], Published: lane.Published}
		if l, running := live[lane.ID]; running {
			view.Pending, view.Bytes, view.Error = l.Pending, l.Bytes, l.Error
			if l.Pending == 0 {
				view.Published = info.Manifest.Number
			}
		} else if len(lane.Outboxes) > 0 {
			view.Pending = lane.Outboxes[0].Number
		}
		if r := info.Refused; r != nil && r.Lane == lane.ID {
			view.Error = fmt.Sprintf("record %d for topic %s was rejected: %s", r.Record, r.Topic, r.Cause)
		}
		views = append(views, view)
	}
	return views, nil
}

// Events returns a job's events after a number, oldest first, and tries to store them first. If
// wait is set and there are none, it blocks until there is one, ctx ends or the job is deleted.
func (m *Manager) Events(ctx context.Context, name string, after uint64, wait bool) ([]Event, error) {
	h, err := m.jobs.Find(name)
	if err == nil {
		_, err = h.Record(ctx) // waits for the events of earlier requests
	}
	if err != nil {
		return nil, err
	}
	if wait {
		h.History.Await(ctx, h.Done(), after)
	}
	h.History.Flush(ctx)
	events, ok := h.History.After(after)
	if !ok {
		return nil, status.UnknownJob(name)
	}
	return events, nil
}

// NamespaceOf calls [Manager.NamespaceOf].
func NamespaceOf(ctx context.Context, m *Manager, name string) (string, error) {
	return m.NamespaceOf(ctx, name)
}

// JobIDs returns the sorted cluster-wide names of all jobs, including the forks of shadows. It does
// not wait for any job.
func (m *Manager) JobIDs(ctx context.Context) (ids []string, _ error) {
	if err := m.Ready(ctx); err != nil {
		return nil, err
	}
	for _, h := range m.jobs.All() {
		ids = append(ids, h.Name)
	}
	return ids, nil
}

// NamespaceOf returns the namespace of a job without waiting for the job or its tasks.
func (m *Manager) NamespaceOf(_ context.Context, name string) (string, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return "", err
	}
	return h.Spec().Namespace, nil
}

// verb runs a command on a job and returns the resulting view.
func (m *Manager) verb(ctx context.Context, name string, do func(*master.Handle) error) (JobView, error) {
	h, err := m.jobs.Find(name)
	if err == nil {
		err = do(h)
	}
	if err != nil {
		return JobView{}, err
	}
	return m.Job(ctx, name)
}

// halt runs a command that stops a job, and waits until it has stopped.
func (m *Manager) halt(ctx context.Context, name string, do func(*master.Handle) error) (JobView, error) {
	if h := m.jobs.Get(name); h != nil {
		m.dispatcher.Handovers.End(h)
	}
	if view, err := m.verb(ctx, name, do); err != nil {
		return view, err
	}
	view, err := m.rest(ctx, name, func(JobState) bool {
		h := m.jobs.Get(name)
		return h != nil && h.MeantToRun()
	})
	if err == nil && !lifecycle.Stopped(view.State) && ctx.Err() == nil {
		err = status.Error(status.Conflict, "job-running", "the job is running",
			fmt.Sprintf("another request has started job %s again, and it is %s; see weir events %[1]s", name, view.State))
	}
	return view, err
}

// rest waits until the job has stopped, or done reports true. If ctx ends first, it returns the latest
// view.
func (m *Manager) rest(ctx context.Context, name string, done func(JobState) bool) (JobView, error) {
	var last JobView
	for {
		view, err := m.Job(ctx, name)
		if err != nil && ctx.Err() != nil && last.Name != "" { // ctx ended during the query
			return last, nil
		}
		if err != nil || lifecycle.Stopped(view.State) || done(view.State) {
			return view, err
		}
		last = view
		if !backoff.Sleep(ctx, master.SettlePoll) {
			return view, nil
		}
	}
}

// Stop takes a final checkpoint, publishes all output and stops the job.
func (m *Manager) Stop(ctx context.Context, name string) (JobView, error) {
	return m.halt(ctx, name, func(h *master.Handle) error { return h.End(ctx, lifecycle.WantFinished) })
}

// Cancel ends a job without a final checkpoint; what is committed is still published.
func (m *Manager) Cancel(ctx context.Context, name string) (JobView, error) {
	return m.halt(ctx, name, func(h *master.Handle) error { return h.End(ctx, lifecycle.WantCanceled) })
}

// Pause takes a final checkpoint, stops the tasks and releases their slots.
func (m *Manager) Pause(ctx context.Context, name string) (JobView, error) {
	return m.halt(ctx, name, func(h *master.Handle) error { return h.End(ctx, lifecycle.WantSuspended) })
}

// Resume starts a job that is not running from its last checkpoint.
func (m *Manager) Resume(ctx context.Context, name string) (JobView, error) {
	return m.verb(ctx, name, func(h *master.Handle) error {
		if err := m.backups.CheckResume(ctx, h); err != nil {
			return err
		}
		return h.Resume(ctx)
	})
}

// Restart starts a new attempt. A running job takes a final checkpoint first.
func (m *Manager) Restart(ctx context.Context, name string) (JobView, error) {
	return m.verb(ctx, name, func(h *master.Handle) error { return h.Restart(ctx) })
}

// DismissWarnings hides the warnings that a job's tasks have raised, until they are raised again.
func (m Manager) DismissWarnings(ctx context.Context, name string) (JobView, error) {
	return m.verb(ctx, name, func(h *master.Handle) error { return h.DismissWarnings(ctx) })
}

// Delete removes a job that is not running, with its versions, state and checkpoints.
func (m *Manager) Delete(ctx context.Context, name string) error {
	return m.DeleteIf(ctx, &Conditions{Job: name})
}

// Divert moves the record that suspended a job to the dead-letter topic, in the transaction of its
// outbox, and resumes the job.
func (m *Manager) Divert(ctx context.Context, name, lane string) (LaneView, error) {
	_, err := m.verb(ctx, name, func(h *master.Handle) error { return h.Divert(ctx, lane) })
	if err != nil {
		return LaneView{}, err
	}
	if _, err := m.rest(ctx, name, func(s JobState) bool { return s == Running }); err != nil {
		return LaneView{}, err
	}
	lanes, err := m.Lanes(ctx, name)
	for _, l := range lanes {
		if l.ID == lane {
			return l, err
		}
	}
	return LaneView{ID: lane}, err
}

// CancelDiscarding cancels a job and drops its unpublished output, for a broker that is permanently
// gone. The job's events and record list what was dropped.
func (m *Manager) CancelDiscarding(ctx context.Context, name string) (JobView, error) {
	return m.halt(ctx, name, func(h *master.Handle) error { return h.CancelDiscarding(ctx) })
}

// DeadLetters lists a job's newest dead letters, the latest last. If the job is running, they have
// the results of their redrives.
func (m *Manager) DeadLetters(ctx context.Context, name string, limit int) ([]DeadLetterView, error) {
	return m.letters.DeadLetters(ctx, name, limit)
}

// SearchDeadLetters counts and groups all dead letters of a job that match a filter, and returns the
// newest limit of them.
func (m Manager) SearchDeadLetters(ctx context.Context, job string, filter LetterFilter, limit int) (FoundLetters, error) {
	return m.letters.Search(ctx, job, filter, limit)
}

// Redrive sends the dead letters with the given IDs, or all if there are none, to their functions
// again. A message whose redrive succeeded never runs twice.
func (m *Manager) Redrive(ctx context.Context, name string, ids []string) (RedriveView, error) {
	return m.letters.Redrive(ctx, name, ids)
}

// DeleteDeadLetters deletes the dead letters with the given IDs, or all if there are none. A letter
// in Kafka stays in its topic, but is no longer listed, counted or redriven.
func (m Manager) DeleteDeadLetters(ctx context.Context, job string, ids []string) (DeletedLetters, error) {
	return m.letters.DeleteDeadLetters(ctx, job, ids)
}

// ParseLetter returns a copy of the dead letter in a record of a dead-letter topic.
func ParseLetter(id string, r router.Record) Letter { return deadletters.Parse(id, r) }

// KafkaOwner returns the namespace of the current or deleted job that has used Kafka under a plain
// ID, or "".
func (m *Manager) KafkaOwner(ctx context.Context, job string) (string, error) {
	return m.registry.KafkaOwner(ctx, job)
}

// IsLegacyJob reports whether a release with cluster-wide names created a job. The forks of a shadow
// follow their live job. It does not wait for any job.
func (m *Manager) IsLegacyJob(_ context.Context, job string) (bool, error) {
	h := m.jobs.Get(shadow.LiveName(job))
	return h != nil && !h.Namespaced, nil
}
