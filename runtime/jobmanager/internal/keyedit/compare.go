package keyedit

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// These limit KeyChanges.Differences.
const maxDifferences, maxDifferenceBytes = 100, 4 << 20

// KeyChanges is the plan or the result of an import, or of a restore of keys.
type KeyChanges struct {
	Function    string                 `json:"function"`
	Keys        int64                  `json:"keys" doc:"Number of keys whose state is replaced."`
	Added       int64                  `json:"added" doc:"Number of new values, compared with the last checkpoint before the change. Each entry of a map or list is a value."`
	Changed     int64                  `json:"changed"`
	Removed     int64                  `json:"removed"`
	Same        int64                  `json:"same"`
	Bytes       int64                  `json:"bytes" doc:"Change in the size of the state, in bytes."`
	Differences []statequery.ValueDiff `json:"differences" doc:"Up to 100 of the values that differ."`
	LastRow     *FileRow               `json:"lastRow,omitempty" doc:"The last row of an imported file, where a spreadsheet may have its totals."`
	Kept        []KeptData             `json:"kept,omitempty" doc:"Other data of the keys, which stays as it is."`
	Notes       []string               `json:"notes,omitempty"`
	Warnings    []string               `json:"warnings,omitempty" doc:"Values that the running version cannot decode, or would partly erase."`
	Source      uint64                 `json:"source,omitempty" doc:"Checkpoint that the keys are restored from."`
	SourceTime  time.Time              `json:"sourceTime,omitzero"`
	Checkpoint  uint64                 `json:"checkpoint,omitempty" doc:"Checkpoint that committed the change. Absent in a dry run."`
	Undo        uint64                 `json:"undo,omitempty" doc:"Restore point with the state before the change."`

	shownBytes int
}

// FileRow is a row of an imported file.
type FileRow struct {
	Line int    `json:"line"`
	Text string `json:"text" doc:"The key and the start of the values."`
}

// KeptData counts the entries of one kind that are not replaced.
type KeptData struct {
	Kind string `json:"kind"`
	Now  int64  `json:"now"`
	Then int64  `json:"then" doc:"Number in the checkpoint that the keys are restored from."`
}

// kept returns the counts that an entry belongs to, or nil if it only describes other entries or past work.
func (p *KeyChanges) kept(e *stored.Entry) *KeptData {
	kind := e.Kind.Name
	switch e.Kind {
	case stored.Root, stored.IndexPage, stored.History:
		return nil
	case stored.Value, stored.Item:
		kind = "values of state " + strings.TrimSuffix(e.Declared.State, ":")
	}
	at, found := slices.BinarySearchFunc(p.Kept, kind, func(k KeptData, kind string) int { return strings.Compare(k.Kind, kind) })
	if !found {
		p.Kept = slices.Insert(p.Kept, at, KeptData{Kind: kind})
	}
	return &p.Kept[at]
}

func (p *KeyChanges) note(text string) {
	if !slices.Contains(p.Notes, text) {
		p.Notes = append(p.Notes, text)
	}
}

// Compare returns what the stage would change in a checkpoint. It refuses a key that is staged twice.
// names is the checkpoint's dictionary, which a deployment may have extended since NewStage.
func (s *Stage) Compare(ctx context.Context, m *checkpoint.Manifest, names *functions.Dictionary) (KeyChanges, error) {
	if m.KeyGroups != s.groups {
		return KeyChanges{}, s.outdated()
	}
	s.names, s.plan.Bytes = names, s.bytes
	err := s.scan(ctx, m, s.keys.groups(), func(group functions.KeyGroup, current stored.Group) error {
		return s.compareGroup(ctx, group, current)
	})
	if s.restored != nil && s.empty > 0 {
		s.plan.note(fmt.Sprintf("keys with no values to restore, at that point or now: %d of %d", s.empty, len(s.restored)))
		s.plan.Keys -= s.empty
	}
	slices.SortFunc(s.plan.Differences, func(a, b statequery.ValueDiff) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.State, b.State))
	})
	return s.plan, err
}

func (s *Stage) compareGroup(ctx context.Context, group functions.KeyGroup, current stored.Group) error {
	if err := s.need(ctx, 2*s.keys.sizes[group]+itemBytes*s.keys.records[group]); err != nil {
		return fmt.Errorf("key group %d: %w", group, err)
	}
	keys, err := s.keysIn(group)
	if err != nil {
		return err
	}
	block, err := s.block(ctx, group)
	if err != nil {
		return err
	}
	replaced, err := s.countCurrent(current, keys)
	if err != nil {
		return err
	}
	if err := s.need(ctx, itemBytes*replaced); err != nil {
		return fmt.Errorf("key group %d: %w", group, err)
	}
	found := map[string]bool{} // keys with a value before or after
	before := maps.Collect(s.replaced(current, keys))
	err = stored.NewReader(s.names, stored.Filter{}).Read(block, func(staged stored.Group) error {
		for at, value := range s.replaced(staged, keys) {
			s.count(at, before[at], value)
			delete(before, at)
			found[at.owner] = true
		}
		return nil
	})
	for at, value := range before {
		s.count(at, value, nil)
		found[at.owner] = true
	}
	s.empty += int64(len(keys) - len(found))
	return err
}

// countCurrent divides what the keys have now into what is replaced and what is kept.
func (s *Stage) countCurrent(current stored.Group, keys map[string]stagedKey) (replaced int64, _ error) {
	for e := range current {
		k, staged := keys[string(e.Owner)]
		if !staged || e.Function != s.function {
			continue
		}
		st := s.stateOf(e)
		if err := s.checkRenamed(st, e.Owner, k.states, "run weir state migrate first"); err != nil {
			return 0, err
		}
		if st != nil && k.states&st.bit != 0 {
			replaced++
			s.plan.Bytes -= int64(statestore.EntryBytes(&e.Entry))
		} else if kept := s.plan.kept(e); kept != nil {
			kept.Now++
		}
	}
	return replaced, nil
}

// place identifies a value, or an item of a collection.
type place struct {
	state       *state
	owner, item string
}

// replaced yields the values and items in the replaced states of keys. It numbers each list from 0.
func (s *Stage) replaced(group stored.Group, keys map[string]stagedKey) iter.Seq2[place, []byte] {
	firsts := map[place]int64{}
	for e := range group {
		if st := s.stateOf(e); st != nil && e.Kind == stored.Root && strings.HasPrefix(st.Type, functions.List) {
			firsts[place{state: st, owner: string(e.Owner)}], _ = functions.ParseSpan(e.Value)
		}
	}
	return func(yield func(place, []byte) bool) {
		for e := range group {
			st := s.stateOf(e)
			if st == nil || e.Kind == stored.Root || e.Kind == stored.IndexPage || keys[string(e.Owner)].states&st.bit == 0 {
				continue
			}
			at, item := place{state: st, owner: string(e.Owner)}, e.Item
			if first := firsts[at]; first != 0 {
				n, _ := functions.ParseMapNumber(item)
				index := functions.MapNumber(n - first)
				item = index[:]
			}
			at.item = string(item)
			if !yield(at, e.Value) {
				return
			}
		}
	}
}

func (s *Stage) count(at place, before, after []byte) {
	p := &s.plan
	switch {
	case before == nil:
		p.Added++
	case after == nil:
		p.Removed++
	case bytes.Equal(before, after):
		p.Same++
		return
	default:
		p.Changed++
	}
	size := p.shownBytes + len(before) + len(after)
	if len(p.Differences) == maxDifferences || size > maxDifferenceBytes {
		return
	}
	var item []byte
	if at.state.bit&s.collections != 0 {
		item = []byte(at.item)
	}
	p.shownBytes = size
	p.Differences = append(p.Differences, statequery.Difference(s.function, []byte(at.owner), at.state.StateSpec, item, before, after))
}
