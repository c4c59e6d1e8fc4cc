package statestoretest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// agrees runs random histories of writes, reads, seals, expiry and restores on a backend and its twin.
func agrees(t *testing.T, open opener) {
	rapid.Check(t, func(r *rapid.T) {
		m := &model{r: r, open: open, backend: open.open(open.t), twin: NewTwin(), now: 1}
		r.Repeat(map[string]func(*rapid.T){
			"write":   m.write,
			"read":    m.read,
			"seal":    m.seal,
			"wait":    m.wait,
			"restore": m.restore,
			"undo":    m.undo,
			"":        func(*rapid.T) {},
		})
		m.compare()
		if err := m.backend.Close(); err != nil {
			r.Fatal(err)
		}
	})
}

type model struct {
	r       *rapid.T
	open    opener
	backend statestore.Backend
	twin    *Twin
	now     int64
	blocks  [Groups][][]byte // the sealed blocks, in order
}

// Few keys, states and sizes, so that operations collide.
var (
	modelKeys   = []string{"", "a", "b", "12345678", "123456789", strings.Repeat("k", 16), strings.Repeat("k", 300), "c", "d", "e"}
	modelStates = []uint16{0, 1, 2, 33, 65535}
	modelSizes  = []int{0, 1, 8, 8, 8, 9, 30, 300, 5000, 33_000, 100_000}
	// modelDelayed are keys that a backend may pack: with a token, without one, and malformed.
	modelDelayed = []string{"\x01\x00\x01\x80at", "\x01\x00\x02\x80at", "\x01\x00\x01\x80bt", "\x01\x00\x01\x00a\x07", "\x01\x00\x09\x80a"}
)

func (m *model) entry() statestore.Entry {
	e := deleted(rapid.SampledFrom(modelStates).Draw(m.r, "state"), rapid.SampledFrom(modelKeys).Draw(m.r, "key"))
	if rapid.IntRange(0, 5).Draw(m.r, "delayed") == 5 {
		e = deleted(functions.DelayedState, rapid.SampledFrom(modelDelayed).Draw(m.r, "key"))
	}
	e.Group = functions.KeyGroup(rapid.IntRange(0, 1).Draw(m.r, "group")) // two groups, so that keys collide
	return e
}

func (m *model) write(*rapid.T) {
	entries := make([]statestore.Entry, rapid.IntRange(1, 70).Draw(m.r, "writes"))
	for i := range entries {
		e := m.entry()
		if e.Present = rapid.IntRange(0, 3).Draw(m.r, "put") > 0; e.Present {
			n := rapid.SampledFrom(modelSizes).Draw(m.r, "size")
			e.Value = bytes.Repeat([]byte{byte('a' + i%26)}, n)
			if rapid.IntRange(0, 3).Draw(m.r, "expires") == 0 && e.State != functions.DelayedState {
				e.Expires = m.now + rapid.Int64Range(0, 20).Draw(m.r, "ttl")
			}
		}
		entries[i] = e
	}
	for _, b := range []statestore.Backend{m.backend, m.twin} {
		if err := b.Write(entries); err != nil {
			m.r.Fatal(err)
		}
	}
}

func (m *model) wait(*rapid.T) { m.now += rapid.Int64Range(1, 10).Draw(m.r, "ms") }

func (m *model) read(*rapid.T) { m.compare() }

func (m *model) seal(*rapid.T) {
	sealed := m.backend.Seal()
	m.twin.Seal().Release()
	for _, block := range sealed.Blocks {
		m.blocks[block.Group] = append(m.blocks[block.Group], bytes.Clone(block.Bytes))
		seen := map[string]bool{}
		for e, err := range statestore.Entries(block.Bytes) {
			name := fmt.Sprint(e.State, " ", string(e.Key))
			if err != nil || seen[name] {
				m.r.Fatalf("sealed block: error %v, %.20s twice %v", err, name, seen[name])
			}
			seen[name] = true
		}
	}
	sealed.Release()
}

// restore switches to a new backend, which adopts each group or loads it, compacted or not.
func (m *model) restore(r *rapid.T) {
	m.seal(r)
	m.replace(true)
}

// undo runs uncommitted epochs, then continues from before them, by rollback or by reloading.
func (m *model) undo(r *rapid.T) {
	m.seal(r)
	before := maps.Clone(m.twin.entries)
	var epochs []statestore.Sealed
	for range rapid.IntRange(1, 3).Draw(m.r, "epochs") {
		for range rapid.IntRange(0, 2).Draw(m.r, "batches") {
			m.compare() // lets expired entries be reclaimed
			m.write(r)
			m.wait(r)
		}
		epochs = append(epochs, m.backend.Seal())
		m.twin.Seal().Release()
	}
	m.compareBefore(epochs, before)
	m.twin.entries, m.twin.sealed, m.twin.changed = before, maps.Clone(before), map[twinKey]bool{}
	back := true
	for _, sealed := range slices.Backward(epochs) {
		if back = back && (len(sealed.Blocks) == 0 || sealed.Undo != nil); back && len(sealed.Blocks) > 0 {
			for _, block := range sealed.Undo() {
				if err := m.backend.Load(block.Group, block.Bytes); err != nil {
					m.r.Fatal(err)
				}
			}
		}
		sealed.Release()
	}
	m.replace(back)
}

func (m *model) replace(adoptable bool) {
	fresh := m.open.open(m.open.t)
	for group, blocks := range m.blocks {
		if adoptable && rapid.Bool().Draw(m.r, "adopt") && fresh.Adopt(functions.KeyGroup(group), m.backend) {
			continue
		}
		if len(blocks) > 0 && rapid.Bool().Draw(m.r, "fold") {
			base, err := statestore.Fold(m.now, blocks[0], blocks[1:]...)
			if err != nil {
				m.r.Fatal(err)
			}
			m.blocks[group] = [][]byte{base}
		}
		for _, block := range m.blocks[group] {
			if err := fresh.Load(functions.KeyGroup(group), block); err != nil {
				m.r.Fatal(err)
			}
		}
	}
	if err := m.backend.Close(); err != nil {
		m.r.Fatal(err)
	}
	m.backend = fresh
	m.compare()
}

// everything is an entry for every key and state.
func everything() (entries []statestore.Entry) {
	for group := range functions.KeyGroup(2) {
		for _, state := range modelStates {
			for _, key := range modelKeys {
				e := deleted(state, key)
				e.Group = group
				entries = append(entries, e)
			}
		}
		for _, key := range modelDelayed {
			e := deleted(functions.DelayedState, key)
			e.Group = group
			entries = append(entries, e)
		}
	}
	return entries
}

// same compares the results of two reads, and returns how many entries are present.
func (m *model) same(when string, got, want []statestore.Entry) (alive int) {
	for i := range want {
		g, w := got[i], want[i]
		if g.Present != w.Present || g.Expires != w.Expires || !bytes.Equal(g.Value, w.Value) {
			m.r.Fatalf("%s, at %d state %d of %.20q in group %d: present %v, %d bytes, expires %d; want %v, %d, %d", when, m.now, g.State,
				g.Key, g.Group, g.Present, len(g.Value), g.Expires, w.Present, len(w.Value), w.Expires)
		}
		if w.Present {
			alive++
		}
	}
	return alive
}

// compareBefore checks Sealed.Before against the state before some epochs.
func (m *model) compareBefore(epochs []statestore.Sealed, before map[twinKey]statestore.Entry) {
	got, want := everything(), everything()
	if err := m.backend.Read(m.now, got); err != nil {
		m.r.Fatal(err)
	}
	for _, sealed := range slices.Backward(epochs) {
		for i := range got {
			if e := &got[i]; statestore.Changed(sealed.Blocks, e) && (sealed.Before == nil || !sealed.Before(e)) {
				return // the backend does not know
			}
		}
	}
	for i := range got {
		if !alive(got[i], m.now) {
			got[i].Present, got[i].Expires, got[i].Value = false, 0, nil
		}
	}
	find(before, m.now, want)
	m.same("before some epochs", got, want)
}

// compare checks Read, ReadSealed, Changed and Each against the twin, for every key.
func (m *model) compare() {
	got, want := everything(), everything()
	known, err := m.backend.ReadSealed(m.now, got)
	if err != nil {
		m.r.Fatal(err)
	}
	if find(m.twin.sealed, m.now, want); known {
		m.same("at the last Seal", got, want)
	}
	before := slices.Clone(want)
	if err := m.backend.Read(m.now, got); err != nil {
		m.r.Fatal(err)
	}
	if err := m.twin.Read(m.now, want); err != nil {
		m.r.Fatal(err)
	}
	for i := range want {
		if w, b := &want[i], &before[i]; (w.Present != b.Present || w.Expires != b.Expires || !bytes.Equal(w.Value, b.Value)) && !m.backend.Changed(w) {
			m.r.Fatalf("state %d of %.20q in group %d is said to be as it was at the last Seal", w.State, w.Key, w.Group)
		}
	}
	alive := m.same("now", got, want)
	for group := range functions.KeyGroup(2) {
		if err := m.backend.Each(group, m.now, func(statestore.Entry) bool { alive--; return true }); err != nil {
			m.r.Fatal(err)
		}
	}
	if alive != 0 {
		m.r.Fatalf("Each yields %d entries fewer than Read finds", alive)
	}
	m.compareKept()
}

// compareKept checks State against the entries, including expired ones that are not yet reclaimed.
func (m *model) compareKept() {
	want := map[uint16]statestore.Kept{}
	for group := range functions.KeyGroup(2) {
		if err := m.backend.Each(group, 0, func(e statestore.Entry) bool {
			kept := want[e.State]
			want[e.State] = statestore.Kept{Keys: kept.Keys + 1, Bytes: kept.Bytes + int64(len(e.Key)+len(e.Value))}
			return true
		}); err != nil {
			m.r.Fatal(err)
		}
	}
	for _, state := range append(slices.Clip(modelStates), functions.DelayedState) {
		if got := m.backend.State(state); got != want[state] {
			m.r.Fatalf("state %d keeps %+v; its entries are %+v", state, got, want[state])
		}
	}
}

var _ statestore.Backend = (*Twin)(nil)
