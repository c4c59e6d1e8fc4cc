package taskmanager

import (
	"time"

	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
)

// keep holds the state of a job's tasks that have ended for its next attempt here.
func (m *Manager) keep(w *worker) {
	if w.retained == nil {
		return
	}
	later := m.kept[w.attempt.Job] != nil && m.kept[w.attempt.Job].Attempt > w.attempt.Attempt
	for _, other := range m.byJob[w.attempt.Job] {
		later = later || other.worker.attempt.Attempt > w.attempt.Attempt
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
		if k.Expired(now) && (!k.Standby || now.After(m.spare.graceUntil)) {
			m.dropKept(job)
			m.resting.owed = true // return the memory of a sleeping job to the OS
		}
	}
}

// closeKept frees everything when the Manager ends; its workers have.
func (m *Manager) closeKept() {
	for _, dep := range m.ended.Take(nil) {
		dep.worker.retained.Close()
	}
	for _, k := range m.kept {
		k.Close()
	}
}
