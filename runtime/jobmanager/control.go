package jobmanager

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// Jobs lists all jobs by name.
func (m *Manager) Jobs(ctx context.Context) ([]JobView, error) {
	views := []JobView{}
	for _, h := range m.jobs.All() {
		if shadow.IsFork(h.Name) {
			continue
		}
		v, err := h.ListView(ctx)
		if h.Gone(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		v.TaskStates = nil
		views = append(views, v)
	}
	return views, nil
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
	_, info, err := m.jobs.Inspect(ctx, name)
	if err != nil {
		return nil, err
	}
	views := []VersionView{}
	for _, v := range info.Record.Versions {
		views = append(views, VersionView{Version: v.Number, CreatedAt: v.CreatedAt, Current: v.Number == info.Record.Current, Spec: v.Job})
	}
	return views, nil
}

// Checkpoints lists the manifests that are kept, the oldest first.
func (m *Manager) Checkpoints(ctx context.Context, name string) ([]CheckpointView, error) {
	_, info, err := m.jobs.Inspect(ctx, name)
	if err != nil {
		return nil, err
	}
	kept, err := info.Log.List(ctx)
	if err != nil {
		return nil, err
	}
	views := []CheckpointView{}
	for _, number := range kept {
		c, err := info.Log.Get(ctx, number)
		if err != nil {
			continue // swept since it was listed
		}
		views = append(views, api.NewCheckpointView(c))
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

// Events are those of a job behind the one with a number, the oldest first. When wait is set and there are none it waits for the next. What
// it returns is in the storage too, unless that takes nothing. Nothing at all comes back from a wait when ctx has ended, or the job.
func (m *Manager) Events(ctx context.Context, name string, after uint64, wait bool) ([]Event, error) {
	h, _, err := m.jobs.Inspect(ctx, name) // waits for the events of earlier requests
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

// RollbackTo calls [Manager.RollbackTo].
func RollbackTo(ctx context.Context, m *Manager, name string, version int) (JobView, error) {
	return m.RollbackTo(ctx, name, version)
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
