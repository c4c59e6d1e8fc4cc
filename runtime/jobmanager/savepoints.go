package jobmanager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// An autoscaled job sleeps, wakes and rescales at times that users cannot predict, so a savepoint
// waits for such a change to end.
const (
	autoscaleWait = time.Minute
	autoscalePoll = 100 * time.Millisecond
)

// CreateSavepoint takes a savepoint of a running or stopped job, and returns when it is complete.
// The default name is made of the job's name and the time. A savepoint that has started continues
// if ctx ends.
func (m *Manager) CreateSavepoint(ctx context.Context, job, name string) (SavepointView, error) {
	h, err := m.jobs.Find(job)
	if err != nil {
		return SavepointView{}, err
	}
	release, err := m.quotas.ReserveCopy(h.Name, h.Spec().Namespace, m.config.FreeStorage)
	if err != nil {
		return SavepointView{}, err
	}
	defer release()
	defer m.savepoints.Count(ctx, m.quotas.StoreSavepoints)
	name, deadline := cmp.Or(name, savepoints.DefaultName(job)), time.Now().Add(autoscaleWait)
	for {
		view, err := m.trySavepoint(ctx, h, name)
		if !status.Is(err, "job-not-running") || h.Spec().Autoscale == nil || !time.Now().Before(deadline) {
			return view, err
		}
		if !backoff.Sleep(ctx, autoscalePoll) {
			return view, err
		}
	}
}

// trySavepoint fails with job-not-running, and writes nothing, if the job is changing state.
func (m *Manager) trySavepoint(ctx context.Context, h *master.Handle, name string) (SavepointView, error) {
	release, err := m.lockSavepoint(ctx, name)
	if err != nil {
		return SavepointView{}, err
	}
	s, err := h.Savepoint(ctx, name, release)
	if err != nil {
		return SavepointView{}, err
	}
	return savepoints.NewSavepointView(s), nil
}

// lockSavepoint takes the name of a new savepoint in this process.
func (m *Manager) lockSavepoint(ctx context.Context, name string) (release func(), _ error) {
	if err := errors.Join(savepoints.CheckName(name), m.Ready(ctx), m.leader.Check(ctx)); err != nil {
		return nil, err
	}
	return m.savepoints.Lock(name, true)
}

// StopWithSavepoint stops a job and makes a savepoint of its final checkpoint. If the savepoint
// fails after the stop, the job stays stopped.
func (m *Manager) StopWithSavepoint(ctx context.Context, job, name string) (JobView, error) {
	return m.stopWithSavepoint(ctx, job, name, func(*master.Handle) {})
}

// StopForSuccessor is StopWithSavepoint for a job that is about to be restored from the savepoint.
// The listeners hold its requests for a limited time.
func (m *Manager) StopForSuccessor(ctx context.Context, job, name string) (JobView, error) {
	return m.stopWithSavepoint(ctx, job, name, m.dispatcher.Handovers.Begin)
}

// stopWithSavepoint calls notify before the job stops, and again after the savepoint.
func (m *Manager) stopWithSavepoint(ctx context.Context, job, name string, notify func(*master.Handle)) (JobView, error) {
	name = cmp.Or(name, savepoints.DefaultName(job))
	release, err := m.lockSavepoint(ctx, name)
	if err != nil {
		return JobView{}, err
	}
	release() // CreateSavepoint takes it again
	if _, err := checkpoint.ReadSavepoint(ctx, m.config.Storage, name); err != nil && !errors.Is(err, checkpoint.ErrNotExist) {
		return JobView{}, savepoints.ExplainDamage(name, err)
	} else if err == nil {
		return JobView{}, status.Error(status.Conflict, "savepoint-exists", "the savepoint already exists",
			fmt.Sprintf("savepoint %s exists, and job %s was not stopped; choose another name", name, job))
	}
	var stopped *master.Handle
	view, err := m.halt(ctx, job, func(h *master.Handle) error {
		release, err := m.quotas.ReserveCopy(h.Name, h.Spec().Namespace, m.config.FreeStorage)
		if err != nil {
			return err
		}
		release() // CreateSavepoint reserves it again
		stopped = h
		notify(h)
		err = h.StopToSave(ctx)
		if err != nil {
			m.dispatcher.Handovers.End(h)
		}
		return err
	})
	if err != nil {
		return view, err
	}
	if view.State != Finished {
		return view, status.Error(status.TimedOut, "savepoint-not-made", "the job has not stopped, and no savepoint was made", fmt.Sprintf(
			"job %s is %s; see weir jobs %s, and run weir savepoints create %s after it has stopped",
			job, view.State, job, job))
	}
	s, err := m.CreateSavepoint(ctx, job, name)
	if err != nil {
		m.dispatcher.Handovers.End(stopped)
		return view, status.Partial(err, fmt.Sprintf(
			"job %s was stopped at checkpoint %d, and keeps its state; weir savepoints create %[1]s saves it, and weir restart %[1]s runs it again", job, view.Checkpoint))
	}
	notify(stopped) // the time for a successor starts now
	view.Savepoint = s.Name
	return view, nil
}

// recountSavepoints is how soon a savepoint counts as stored data if it was copied into the storage,
// or if its caller did not wait for it.
const recountSavepoints = 10 * time.Minute

func (m *Manager) watchSavepoints(ctx context.Context) {
	for ctx.Err() == nil {
		m.savepoints.Count(ctx, m.quotas.StoreSavepoints)
		backoff.Sleep(ctx, recountSavepoints)
	}
}

// Savepoints lists all savepoints by name, of jobs that are there and of others.
func (m *Manager) Savepoints(ctx context.Context) ([]SavepointView, error) {
	list, err := checkpoint.ListSavepoints(ctx, m.config.Storage)
	views := make([]SavepointView, 0, len(list))
	for _, s := range list {
		views = append(views, savepoints.NewSavepointView(s))
	}
	return views, err
}

// Savepoint describes one savepoint.
func (m *Manager) Savepoint(ctx context.Context, name string) (SavepointView, error) {
	s, err := m.savepoints.Read(ctx, name)
	if err != nil {
		return SavepointView{}, err
	}
	view := savepoints.NewSavepointView(s)
	used, err := m.jobs.UsersOf(ctx, s)
	view.UsedBy, view.RestorePoints = used, m.jobs.CountPointsOf(name)
	return view, err
}

// VerifySavepoint reads all of a savepoint, and compares it with its checksums.
func (m *Manager) VerifySavepoint(ctx context.Context, name string) (SavepointView, error) {
	if err := m.Ready(ctx); err != nil {
		return SavepointView{}, err
	}
	s, release, err := m.savepoints.Open(ctx, name)
	if err != nil {
		return SavepointView{}, err
	}
	defer release()
	return savepoints.NewSavepointView(s), savepoints.ExplainDamage(name, s.Verify(ctx, m.config.Storage))
}

// DeleteSavepoint removes a savepoint that no job reads any more, complete or not.
func (m *Manager) DeleteSavepoint(ctx context.Context, name string) error {
	if err := errors.Join(m.Ready(ctx), m.leader.Check(ctx)); err != nil {
		return err
	}
	defer m.savepoints.Count(ctx, m.quotas.StoreSavepoints)
	return m.savepoints.Delete(ctx, name, m.jobs, *m.leader)
}

// SavepointIDs returns the sorted cluster-wide names of all savepoints, without reading their files.
func (m *Manager) SavepointIDs(ctx context.Context) (ids []string, _ error) {
	const prefix = "savepoints/"
	files, err := m.config.Storage.List(ctx, prefix)
	for _, file := range files {
		if id, _, ok := strings.Cut(strings.TrimPrefix(file, prefix), "/"); ok {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), err
}

// IsLegacySavepoint reports whether a release with cluster-wide names created a savepoint.
func (m *Manager) IsLegacySavepoint(ctx context.Context, name string) (bool, error) {
	s, err := m.savepoints.Read(ctx, name)
	return err == nil && !s.Namespaced, err
}
