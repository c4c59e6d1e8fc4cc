package collections

import (
	"bytes"
	"errors"

	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/statestore"
)

// Resolve finds out which written entries are new, in bulk, before Stage needs to know.
func (m *Buffer) Resolve() {
	for writes := m.writes; len(writes) > 0; {
		some := writes[:min(len(writes), keyed.ScanEntries)]
		m.unknown, writes = m.unknown[:0], writes[len(some):]
		for i := range some {
			if w := &some[i]; w.listed && !w.known {
				m.fill(scratch.Extend(&m.unknown), w)
			}
		}
		if len(m.unknown) == 0 || !m.readAll(m.unknown) {
			continue
		}
		found := m.unknown
		for i := range some {
			if w := &some[i]; w.listed && !w.known {
				w.existed, found[0].Value, found = found[0].Present, nil, found[1:]
			}
		}
	}
	if m.remote != nil {
		m.fetchIndexes()
	}
}

// Stage moves the writes of a group's first done messages to staged. On an error, it stages
// nothing.
func (m *Buffer) Stage(group, done int) error {
	from := m.settled
	for m.settled < len(m.writes) && m.writes[m.settled].group <= group {
		m.settled++
	}
	if m.used&(1<<group) != 0 && done > 0 && done < int(m.batch.Groups[group].Count) {
		return errRenewal
	}
	m.finals, m.existed = m.finals[:0], m.existed[:0]
	before := len(*m.staged)
	for i := from; i < m.settled; i++ {
		w := &m.writes[i]
		if w.group != group || w.message >= done || !m.last(i, done) {
			continue
		}
		if !w.listed || w.present && w.existed && w.expires == 0 { // the index does not change
			m.fill(scratch.Extend(m.staged), w)
			continue
		}
		m.fill(scratch.Extend(&m.finals), w)
		m.existed = append(m.existed, w.existed)
	}
	if len(m.finals) == 0 {
		return nil
	}
	writes, err := m.changes.Update(m.state, m.address(group), m.finals, m.existed, (*[]byte)(&m.memory))
	if err != nil && !errors.Is(err, keyed.ErrIndexFull) {
		m.err = err
	}
	if err != nil {
		*m.staged = (*m.staged)[:before]
		return err
	}
	*m.staged = append(*m.staged, writes...)
	return nil
}

// last reports whether no later successful message overwrote a write.
func (m *Maps) last(write, done int) bool {
	w := &m.writes[write]
	for at := *m.bucket(w.hash); int(at-1) > write; at = m.writes[at-1].before {
		if later := &m.writes[at-1]; later.message < done && later.state == w.state && bytes.Equal(later.name, w.name) {
			return false
		}
	}
	return true
}

// fill converts a write to a backend entry.
func (m *Maps) fill(e *statestore.Entry, w *mapWrite) {
	e.Group, e.State, e.Hash, e.Key = m.keyGroup(w.group), w.state, w.hash, w.name
	e.Value, e.Present, e.Expires = w.value, w.present, w.expires
}
