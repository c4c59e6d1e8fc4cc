package manifests

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const modelGroups = 32

// writes is a run of consecutive writes to a key group: [from, to).
type writes struct{ from, to int }

// model runs a Compactor against files that record which writes they hold.
type model struct {
	Compactor
	t        *testing.T
	at       Head
	workers  map[string][]int
	tasks    int
	older    map[string]bool
	files    map[string][modelGroups]writes
	written  [modelGroups]int
	requests []request

	writeBytes int64 // no write replaces another, which is the worst case for amplification
	compacted  int64
}

type request struct {
	*wire.Fold
	worker string
	number uint64
}

func newModel(t *testing.T, writeBytes int64, places ...string) *model {
	m := &model{t: t, at: Head{Manifest: &checkpoint.Manifest{KeyGroups: modelGroups}}, files: map[string][modelGroups]writes{}, older: map[string]bool{}, writeBytes: writeBytes}
	m.place(places...)
	return m
}

func (m *model) place(places ...string) {
	m.workers, m.tasks = map[string][]int{}, len(places)
	for task, worker := range places {
		m.workers[worker] = append(m.workers[worker], task)
	}
	m.at.Attempt.Attempt++
	m.Assign(m.workers, modelGroups, func(worker string) bool { return !m.older[worker] })
}

func (m *model) store(name string, content [modelGroups]writes) checkpoint.FileRef {
	if _, taken := m.files[name]; taken {
		m.t.Fatalf("%s is written twice", name)
	}
	m.files[name] = content
	ref := checkpoint.FileRef{Name: name}
	for _, w := range content {
		ref.Length += int64(w.to-w.from) * m.writeBytes
	}
	return ref
}

// read applies files in order, and fails if a write is lost, repeated or out of order.
func (m *model) read(refs []checkpoint.FileRef, groups checkpoint.GroupSet) (sum [modelGroups]writes) {
	for _, ref := range refs {
		for group, w := range m.files[ref.Name] {
			switch g := functions.KeyGroup(group); {
			case w.to == 0 || !groups.Has(g):
			case !ref.Groups.IsZero() && !ref.Groups.Has(g):
				m.t.Fatalf("%s does not list key group %d", ref.Name, group)
			case sum[group].to == 0:
				sum[group] = w
			case sum[group].to != w.from:
				m.t.Fatalf("key group %d: writes %v in %s follow %v", group, w, ref.Name, sum[group])
			default:
				sum[group].to = w.to
			}
		}
	}
	return sum
}

// epoch commits one write to each key group below active, and checks the manifest as an older
// release reads it.
func (m *model) epoch(active int) {
	e := &coordinator.Epoch{Acks: map[string]*wire.Acknowledge{}}
	for worker, tasks := range m.workers {
		var content [modelGroups]writes
		for group := range active {
			if slices.Contains(tasks, functions.Owner(functions.KeyGroup(group), modelGroups, m.tasks)) {
				content[group] = writes{m.written[group], m.written[group] + 1}
				m.written[group]++
			}
		}
		if e.Acks[worker] = new(wire.Acknowledge); content != [modelGroups]writes{} {
			e.Acks[worker].Delta = m.store(fmt.Sprint(worker, "/", m.at.Manifest.Number), content)
		}
	}
	next := m.Next(m.at.Manifest, e, time.Now())
	for group, w := range m.read(slices.Concat(next.Bases, next.Deltas), checkpoint.GroupRange(0, modelGroups)) {
		if w != (writes{0, m.written[group]}) {
			m.t.Fatalf("manifest %d has writes %v of key group %d, want %d", next.Number, w, group, m.written[group])
		}
	}
	if !slices.IsSortedFunc(next.Deltas, func(a, b checkpoint.FileRef) int { return cmp.Compare(a.Number, b.Number) }) {
		m.t.Fatalf("the deltas of manifest %d are not in epoch order", next.Number)
	}
	m.at.Manifest = next
	m.Compact(m.at, false, func(worker string, f *wire.Fold) {
		if m.older[worker] {
			f.Only = checkpoint.GroupSet{}
		}
		m.requests = append(m.requests, request{f, worker, next.Number})
	})
}

var errNotYet = errors.New("still running")

// answer completes or fails each request, as outcome decides.
func (m *model) answer(outcome func(request) error) {
	m.requests = slices.DeleteFunc(m.requests, func(r request) bool {
		answer := &wire.Folded{Name: r.Name, Merge: r.Merge}
		switch err := outcome(r); {
		case errors.Is(err, errNotYet):
			return false
		case err != nil:
			answer.Error = err.Error()
		default:
			answer.File = m.store(r.Name, m.read(slices.Concat(r.Bases, r.Deltas), cmp.Or(r.Only, checkpoint.GroupRange(0, modelGroups))))
			m.compacted += answer.File.Length
		}
		m.Compacted(answer, discard)
		return true
	})
}

func succeed(request) error { return nil }

func TestCompactionKeepsEveryWriteThroughRescalesAndFailures(t *testing.T) {
	for seed := range uint64(24) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			m, active := newModel(t, 1<<r.IntN(20), "0"), modelGroups
			for range 400 {
				if r.IntN(40) == 0 {
					places := make([]string, 1+r.IntN(12))
					for i := range places {
						places[i] = fmt.Sprint(r.IntN(8))
						m.older[places[i]] = r.IntN(5) == 0
					}
					m.place(places...)
					active = 1 + r.IntN(modelGroups)
				}
				m.epoch(active)
				m.answer(func(request) error {
					if r.IntN(100) == 0 {
						return errors.New("no room")
					}
					if r.IntN(2+int(seed)) > 0 {
						return errNotYet
					}
					return nil
				})
				time.Sleep(time.Second)
			}
			for range 15 {
				m.answer(succeed)
				m.epoch(0)
				time.Sleep(time.Minute)
			}
			for i, deltas := range m.divide(m.at.Manifest.Deltas) {
				if len(deltas) > (checkpoint.Share{Of: len(m.shares)}).MaxDeltas() {
					t.Errorf("seed %d: share %d of %d keeps %d deltas", seed, i, len(m.shares), len(deltas))
				}
			}
		})
	}
}

func TestAGigabyteIsCompactedByItsOwnersWithBoundedCost(t *testing.T) {
	const epochs, bytesPerEpoch = 2000, 2 << 20 // that one compaction processes
	eight := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
	for name, test := range map[string]struct {
		places         []string
		active, owners int
	}{"one": {eight[:1], modelGroups, 1}, "eight": {eight, modelGroups, 8}, "skewed": {eight, 1, 1}} {
		m, most, workers := newModel(t, 1<<30/epochs/int64(test.active), test.places...), 0, map[string]bool{}
		for range epochs {
			m.epoch(test.active)
			m.answer(func(r request) error {
				bytes := int64(0)
				for _, ref := range slices.Concat(r.Bases, r.Deltas) {
					bytes += ref.Length
				}
				if workers[r.worker] = true; bytes > int64(m.at.Manifest.Number-r.number)*bytesPerEpoch {
					return errNotYet
				}
				return nil
			})
			most = max(most, len(m.at.Manifest.Only(checkpoint.GroupRange(0, 1)).Deltas))
			if b := m.Backlog(m.at.Manifest); b.Gap > 0 {
				t.Fatalf("%s: %s", name, b.Reason)
			}
		}
		t.Logf("%s: at most %d deltas per key group, %.1f GiB rewritten", name, most, float64(m.compacted)/(1<<30))
		if m.compacted > 7<<30 || len(workers) != test.owners {
			t.Errorf("%s: %v rewrote %d MiB", name, slices.Sorted(maps.Keys(workers)), m.compacted>>20)
		}
	}
}
