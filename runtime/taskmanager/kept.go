package taskmanager

import (
	"context"
	"time"

	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// retainState keeps the tasks' state and the lanes for the next attempt, or closes them if they
// cannot be reused.
func (w *worker) retainState() {
	lanes := w.lanes.Release()
	if !w.reported { // some output may be unpublished
		lanes.Close(w.log)
		lanes = nil
	}
	uncommitted := append(w.epochs.Uncommitted(), w.snapshots.Take(nil)...)
	retained := restore.Retain(w.attempt.Attempt, w.program.Job, w.epochs.Cuts(), lanes, w.log)
	for _, t := range w.local {
		if t.sealed != nil {
			uncommitted = append(uncommitted, t.sealed)
		}
		retained.Add(t.restorable(), uncommitted, w.loaded && !t.broken)
	}
	if w.loaded { // otherwise the previous attempt's state, if still unused, is passed on
		w.retained = retained
	}
}

func (t *task) restorable() *restore.State {
	return &restore.State{Task: t.scope.ID, Backend: t.state.Backend, Timers: t.timers}
}

// restoreState loads the keyed state of all tasks.
func (w *worker) restoreState(ctx context.Context, m *checkpoint.Manifest) error {
	request := restore.Request{
		UID: w.attempt.Job, Job: w.program.Job, Manifest: m, Storage: w.config.Storage,
		Retained: w.retained, Standby: w.standby, Log: w.log,
	}
	w.retained = nil
	for _, t := range w.local {
		request.Tasks = append(request.Tasks, t.restorable())
	}
	err := request.Run(ctx)
	w.loaded = err == nil
	return err
}

// keep holds the state of a job's tasks that have ended for its next attempt here.
func (m *Manager) keep(w *worker) {
	if w.retained == nil {
		return
	}
	later := m.kept[w.attempt.Job] != nil && m.kept[w.attempt.Job].Attempt > w.attempt.Attempt
	for other := range m.workers {
		later = later || other.Job == w.attempt.Job && other.Attempt > w.attempt.Attempt
	}
	if later { // it has read all that it needs
		m.free(w.retained)
		return
	}
	m.dropKept(w.attempt.Job)
	m.kept[w.attempt.Job] = w.retained
}

func (m *Manager) dropKept(job string) {
	m.free(m.kept[job])
	delete(m.kept, job)
}

// free closes what was kept beside the Manager's loop: with much state that takes longer than a TaskManager may be silent.
func (m *Manager) free(k *restore.Retained) {
	m.group.Go(func() error { k.Close(); return nil })
}

// expireKept frees what nobody has asked for in time.
func (m *Manager) expireKept(now time.Time) {
	for job, k := range m.kept {
		if k.Expired(now) {
			m.dropKept(job)
		}
	}
}

// closeKept frees everything when the Manager ends; its workers have.
func (m *Manager) closeKept() {
	for _, w := range m.ended.Take(nil) {
		w.retained.Close()
	}
	for _, k := range m.kept {
		k.Close()
	}
}
