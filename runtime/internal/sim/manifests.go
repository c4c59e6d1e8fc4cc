package sim

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// manifests is the log of the run's job as it has become durable, with what must hold of it.
type manifests struct {
	world   *world
	counted map[uint16]int // by each source, in the latest

	mu     sync.Mutex // guards what follows; a leaf
	number map[uint64]*checkpoint.Manifest
	latest *checkpoint.Manifest
	gone   map[string]bool // UIDs of jobs that were deleted, or may be
	buried string          // UID of the last job with a durable tombstone
}

// goes notes that a job is about to be deleted: nothing of it need stay, and nothing that it still writes counts.
func (l *manifests) goes(uid string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.gone == nil {
		l.gone = map[string]bool{}
	}
	l.gone[uid] = true
}

// wrote says that a manifest has become durable.
func (l *manifests) wrote(number uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.number[number] != nil
}

func (l *manifests) get(number uint64) *checkpoint.Manifest {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.number[number]
}

// written checks a file that has become durable: if it is a manifest, it follows the last, it names only what is durable, and
// what it names is a consistent cut.
func (l *manifests) written(name string, content []byte) {
	w := l.world
	w.mentions(name, content)
	w.checkSleep(name, content)
	l.noteTombstone(content)
	if strings.HasSuffix(name, "/savepoint") {
		w.completed(name)
		return
	}
	if !strings.Contains(name, "/manifest-") {
		return
	}
	m, err := checkpoint.DecodeManifest(content)
	if err != nil {
		w.violate("log", "%s: %v", name, err)
		return
	}
	if m.Job != jobName {
		w.sideWritten(m)
		return
	}
	last, taken, counts := l.enter(m)
	if !counts {
		return
	}
	switch {
	case taken: // by a process that was left behind, when the first was swept: nothing may come of it, see completes
		return
	case last == nil:
	case m.Number != last.Number+1:
		w.violate("log", "number %d follows %d", m.Number, last.Number)
		return
	case m.Term < last.Term, m.Attempt < last.Attempt:
		w.violate("log", "manifest %d of term %d, attempt %d follows term %d, attempt %d", m.Number, m.Term, m.Attempt, last.Term, last.Attempt)
		return
	}
	l.latest = m
	if m.Epoch {
		w.epochs++
		if w.resting {
			w.violate("rest", "manifest %d commits an epoch, and the job is at rest", m.Number)
		}
	}
	if m.Sent && w.options.Broker == nil && !w.copied() {
		w.violate("copies", "manifest %d says that brokers have all at-least-once output, and copies are missing", m.Number)
	}
	if last != nil && len(m.Bases) > 0 && (len(last.Bases) == 0 || last.Bases[0].Name != m.Bases[0].Name) {
		w.reach("compaction")
	}
	for _, ref := range m.Files() {
		if !w.disk.isDurable(ref.Name) {
			w.violate("durable", "manifest %d names %s, which is not durable", m.Number, ref.Name)
			return
		}
	}
	w.checkWatermarks(m, last)
	l.holds(m, predecessor(m, last))
	w.checkRewrite(m, last)
	w.checkAccounting(m)
}

// holds checks the state of a manifest that follows another one, or none.
func (l *manifests) holds(m, last *checkpoint.Manifest) {
	w := l.world
	if !m.Epoch && last != nil {
		w.custody.repeats(m, last)
		if !m.Final {
			return
		}
	}
	values, err := w.state(m)
	if err == nil {
		err = w.consistent(m, values)
	}
	if err != nil {
		w.violate("cut", "manifest %d: %v", m.Number, err)
	}
	if m.Epoch || last == nil {
		w.custody.commits(m, values)
		w.checkTimerGroups(m, values)
		w.service.commit(values)
		l.counted = w.counts(values).sources
	}
}

// enter notes a manifest; last is the one before it, of the same job, and taken says that its number was. False for one that does not
// count: an entry before the deletion of its job, or a late write of a process that was left behind.
func (l *manifests) enter(m *checkpoint.Manifest) (last *checkpoint.Manifest, taken, counts bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last = l.latest
	if l.gone[m.UID] {
		if last != nil && last.UID == m.UID {
			l.number[m.Number], l.latest = m, m
		}
		return nil, false, false
	}
	if last != nil && l.gone[last.UID] { // made anew from a savepoint: its numbers go on above that
		last = nil
		maps.DeleteFunc(l.number, func(number uint64, _ *checkpoint.Manifest) bool { return number >= m.Number })
	}
	if l.number == nil || last != nil && last.UID != m.UID { // the first deployment failed, and left nothing
		l.number, last = map[uint64]*checkpoint.Manifest{}, nil
	}
	if taken = l.number[m.Number] != nil; !taken {
		l.number[m.Number] = m
	}
	return last, taken, true
}

// completes checks that an epoch is completed for the attempt whose manifest has its number: the first that had it.
func (l *manifests) completes(c *wire.Complete) {
	if l.world.sides.hasUID(c.Job) {
		return
	}
	if m := l.get(c.Number); m == nil || m.UID != c.Job || m.Attempt != c.Attempt.Attempt {
		l.world.violate("log", "epoch %d is completed for attempt %d, and its manifest is %+v", c.Number, c.Attempt.Attempt, m)
	}
}

// deleted checks that nothing goes that a manifest still names.
func (l *manifests) deleted(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.latest == nil || strings.Contains(name, "/manifest-") || l.gone[l.latest.UID] || l.buried == l.latest.UID {
		return
	}
	for _, ref := range l.latest.Files() {
		if ref.Name == name {
			l.world.violate("retention", "%s is deleted, and manifest %d names it", name, l.latest.Number)
		}
	}
}

// leaves checks an outbox that is about to become visible: it is committed, and whoever publishes it still holds its lane.
func (w *world) leaves(l *lane, number uint64) {
	if w.logs.newest[l.id] != l {
		w.violate("fence", "epoch %d leaves through lane %s, which somebody else has taken over", number, l.id)
	}
	if number == 0 || l.job != jobName {
		return
	}
	m := w.manifests.get(number)
	if m == nil {
		// The file may have become durable in this very step.
		w.disk.look()
		m = w.manifests.get(number)
	}
	if m == nil {
		w.violate("commit", "epoch %d leaves through lane %s before its manifest is durable", number, l.id)
		return
	}
	for i := range m.Lanes {
		for _, outbox := range m.Lanes[i].Outboxes {
			if m.Lanes[i].ID == l.id && outbox.Number == number {
				return
			}
		}
	}
	w.violate("commit", "epoch %d leaves through lane %s, and its manifest names no such outbox", number, l.id)
}

// state is what a manifest's files make of every key: the last value of each state.
func (w *world) state(m *checkpoint.Manifest) (map[stateKey][]byte, error) {
	values := map[stateKey][]byte{}
	for _, part := range []struct {
		kind checkpoint.SectionKind
		refs []checkpoint.FileRef
	}{{checkpoint.KindBase, m.Bases}, {checkpoint.KindDelta, m.Deltas}} {
		for _, ref := range part.refs {
			err := w.sections(m, ref, part.kind, func(_ *checkpoint.Snapshot, group functions.KeyGroup, body []byte) error {
				return apply(values, group, body)
			})
			if err != nil {
				return nil, err
			}
		}
	}
	return values, nil
}

// sections calls do with every section of a kind in a file that a manifest names.
func (w *world) sections(m *checkpoint.Manifest, ref checkpoint.FileRef, kind checkpoint.SectionKind, do func(*checkpoint.Snapshot, functions.KeyGroup, []byte) error) error {
	file, err := checkpoint.OpenSnapshot(context.Background(), m.Over(w.disk), ref)
	if err != nil {
		return err
	}
	for _, section := range file.Sections() {
		if section.Kind != kind {
			continue
		}
		body, err := file.Read(section)
		if err == nil {
			err = do(file, section.Group, body)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", ref.Name, err)
		}
	}
	return file.Close()
}
