package sim

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"

	"github.com/weir-run/weir/statestore/checkpoint"
)

// lateWrites holds manifest writes that a proxy has failed while they were in flight.
// One that finds its name taken waits for the sweep of that name,
// which is the worst time to arrive.
type lateWrites struct {
	requests atomic.Int64

	mu      sync.Mutex
	waiting map[string][]byte
}

// createBehindProxy is Create for commitpath.Distinct. It retries as the S3 storage does.
func (m *mount) createBehindProxy(name string, write func(io.Writer) error) error {
	w := m.process.world
	var stored atomic.Bool // by any of the requests
	for {
		var content bytes.Buffer
		if err := write(&content); err != nil {
			return err
		}
		said := m.hold("create", name)
		if said == died {
			return errDied
		}
		if said != proceed || w.late.requests.Add(1)%7 < 2 {
			w.sendLate(name, content.Bytes(), func() { stored.Store(true) })
			continue
		}
		if !m.disk.add(name, content.Bytes(), true) && !stored.Load() {
			return checkpoint.ErrExists
		}
		if m.hold("told", name) == died {
			return errDied
		}
		return nil
	}
}

func (w *world) sendLate(name string, content []byte, stored func()) {
	w.scheduler.add(&pending{lane: "proxy/" + name, kind: storage, happen: func(v verdict) {
		switch {
		case v == died:
		case w.disk.add(name, content, true):
			stored()
		default:
			w.late.mu.Lock()
			defer w.late.mu.Unlock()
			if w.late.waiting == nil {
				w.late.waiting = map[string][]byte{}
			}
			w.late.waiting[name] = content
		}
	}})
}

// releaseLate sends the write that waits for the deletion of a file, if there is one.
func (w *world) releaseLate(name string) {
	w.late.mu.Lock()
	defer w.late.mu.Unlock()
	if content, ok := w.late.waiting[name]; ok {
		delete(w.late.waiting, name)
		w.sendLate(name, content, func() { w.reach("late write after a sweep") })
	}
}
