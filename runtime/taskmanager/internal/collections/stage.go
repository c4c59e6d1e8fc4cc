package collections

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/statestore"
)

// Resolve finds out which written entries are new, in bulk, before Stage needs to know.
func (m *Buffer) Resolve() {
	if m.resolve(m.writes); m.remote != nil {
		m.fetchIndexes()
	}
}

func (m *Maps) resolve(writes []mapWrite) {
	for len(writes) > 0 {
		some := writes[:min(len(writes), keyed.ScanEntries)]
		m.unknown, writes = m.unknown[:0], writes[len(some):]
		for i := range some {
			if w := &some[i]; w.listed && !w.known {
				m.fill(scratch.Extend(&m.unknown), w)
			}
		}
		if err := m.state.Probe(m.scope.Now, m.unknown, nil); err != nil {
			m.err = errors.Join(m.err, err)
			continue
		}
		found := m.unknown
		for i := range some {
			if w := &some[i]; w.listed && !w.known {
				w.known, w.existed, w.oldExpires = true, found[0].Present, found[0].Expires
				found = found[1:]
			}
		}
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
	before := len(*m.staged)
	m.changes, m.purges = m.changes[:0], m.purges[:0]
	if m.opened&(1<<group) != 0 {
		g := &m.groups[group]
		for _, message := range g.moves {
			if message < done {
				g.stagedMoves++
			}
		}
		for i := range g.lists {
			m.stageList(&g.lists[i], done)
		}
		for i := range g.maps {
			m.err = cmp.Or(m.err, m.stageClear(group, &g.maps[i], done))
		}
	}
	for i := from; i < m.settled; i++ {
		w := &m.writes[i]
		at, cleared := m.cleared(group, w.state)
		if w.group != group || w.message >= done || i < at || !m.last(i, done) {
			continue
		}
		if !w.listed || w.present && w.existed && w.expires == 0 && !cleared { // the index does not change
			m.fill(scratch.Extend(m.staged), w)
			continue
		}
		c := scratch.Extend(&m.changes)
		m.fill(&c.Entry, w)
		c.Existed, c.OldExpires = w.existed && !cleared, w.oldExpires
	}
	if len(m.changes) == 0 {
		return nil
	}
	err := m.stageChanges(group)
	if err != nil {
		if *m.staged = (*m.staged)[:before]; !errors.Is(err, keyed.ErrIndexFull) {
			m.err = err
		}
	}
	return err
}

// stageChanges stages the writes that affect an index, map by map.
func (m *Maps) stageChanges(group int) error {
	slices.SortFunc(m.changes, func(a, b mapindex.Change) int { return int(a.State) - int(b.State) })
	for rest := m.changes; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].State == rest[0].State {
			n++
		}
		_, cleared := m.cleared(group, rest[0].State)
		staged, err := m.indexer.Update(m.state, *m.staged, m.address(group), rest[:n], cleared, (*[]byte)(&m.memory))
		if err != nil {
			return err
		}
		*m.staged, rest = staged, rest[n:]
	}
	return nil
}

// Commits reports whether Commit has changes for the group that was staged last.
func (m *Buffer) Commits(group int) bool {
	for _, c := range m.shared.changes {
		if c.group == group {
			return true
		}
	}
	return m.NeedsStage() && len(m.purges) > 0
}

// Commit carries out what cannot be undone, for the group that was staged last: it submits the
// broadcast changes of the first done messages, and makes the deletions that are too many to stage.
func (m *Buffer) Commit(to *keyed.Broadcaster, b *batch.Batch, group, done int) {
	for _, c := range m.shared.changes {
		if c.group == group && c.message < done {
			at := b.Groups[group].First
			for range c.message {
				at = b.Next[at]
			}
			to.Submit(c.value, &b.Messages[at])
		}
	}
	for _, purge := range m.purges {
		m.err = cmp.Or(m.err, purge())
	}
	m.purges = nil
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
