// Package keyedit replaces the state of many keys at one checkpoint, from a file or from an earlier
// checkpoint. See [Stage].
package keyedit

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/preflight"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const cleanupTimeout = 30 * time.Second

// Stage collects new state for keys of one function.
//
// Import or Restore fills it, Compare reports what it would change, and Prepare writes its entries
// as a delta. The job runs during all of these. Only Apply needs the pause: it deletes the entries
// that the keys have by then, and adds the delta after those deletions. Each step holds one key
// group in memory.
type Stage struct {
	layout
	// Room, if set, refuses an amount of new state, in bytes.
	Room func(bytes int64) error
	// MarkersFit says whether the quotas have room for MarkerBytes of history.
	MarkersFit bool
	// Values gets each value and each entry of a map or list.
	Values   *preflight.Values
	reserved membudget.Work // see need

	name          functions.TypeName // as the user knows it
	names         *functions.Dictionary
	files         *rewrite.Files
	keys, entries *spool
	bytes         int64           // of the entries
	cleared       stateSet        // states in which a staged entry does not overwrite all that a key may have
	restored      map[string]bool // the stored keys of a restore; false if skipped
	empty         int64           // staged keys with no value before or after
	paged         bool
	delta         checkpoint.FileRef
	plan          KeyChanges
	scratch       []byte
}

// stagedKey says which states of a key are replaced.
type stagedKey struct {
	states       stateSet
	line, column int // in an imported file
}

// NewStage returns an empty stage for a function of a job's current version. It must be closed.
func NewStage(files *rewrite.Files, job *functions.Job, names *functions.Dictionary, function functions.TypeName) (*Stage, error) {
	l := layoutOf(job, names, function)
	if len(l.states) == 0 {
		return nil, status.Error(status.NotFound, "unknown-state", "no such state", fmt.Sprintf(
			"%s declares no values, maps or lists of its own; only messages change windows and shared state", function))
	}
	return &Stage{
		layout: l, name: function, names: names, files: files, keys: newSpool(files, l.groups), entries: newSpool(files, l.groups),
		plan: KeyChanges{Function: function.String(), Differences: []statequery.ValueDiff{}},
	}, nil
}

// Close deletes the temporary files, even if ctx has ended.
func (s *Stage) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	s.reserved.Release()
	s.keys.close(ctx)
	s.entries.close(ctx)
}

func (s *Stage) groupOf(owner []byte) functions.KeyGroup {
	return functions.GroupOf(functions.Hash(owner), s.groups)
}

// addKey replaces states of a key. written has those that are known to get an entry.
func (s *Stage) addKey(ctx context.Context, owner []byte, k stagedKey, written stateSet) error {
	s.plan.Keys++
	s.cleared |= k.states & (^written | s.collections)
	s.scratch = functions.AppendPart(s.scratch[:0], owner)
	for _, n := range [...]uint64{uint64(k.states), uint64(k.line), uint64(k.column)} {
		s.scratch = binary.AppendUvarint(s.scratch, n)
	}
	return s.keys.add(ctx, s.groupOf(owner), s.scratch)
}

// keysIn returns the staged keys of a group, or an error if one is there twice.
func (s *Stage) keysIn(group functions.KeyGroup) (map[string]stagedKey, error) {
	b, err := s.keys.read(group, 0)
	number := func() uint64 {
		n, size := binary.Uvarint(b)
		b = b[size:]
		return n
	}
	keys := make(map[string]stagedKey, s.plan.Keys/int64(s.groups))
	for len(b) > 0 {
		var owner []byte
		owner, b, _ = functions.NextPart(b)
		k := stagedKey{stateSet(number()), int(number()), int(number())}
		if first, twice := keys[string(owner)]; twice {
			place := recordtext.Field{Line: k.line, Column: k.column}
			return nil, invalidFile(place.Errorf("key %.80q is also on line %d; give each key one row", owner[len(s.prefix):], first.line))
		}
		keys[string(owner)] = k
	}
	return keys, err
}

// check offers a value to s.Values. line is 0 unless the value is from a file.
func (s *Stage) check(ctx context.Context, st *state, owner, value []byte, line int) error {
	if len(owner)+len(value) > preflight.BatchBytes && s.Values.Decodes(st.Name) {
		if err := s.need(ctx, 2*membudget.JSONCost(value)); err != nil { // the value and its echo
			return err
		}
	}
	s.Values.Add(ctx, preflight.Value{State: st.Name, Key: owner, Bytes: value, Line: line})
	return nil
}

func (s *Stage) addEntry(ctx context.Context, owner []byte, e *statestore.Entry) error {
	group, size := s.groupOf(owner), statestore.EntryBytes(e)
	s.scratch = slices.Grow(s.scratch[:0], size)[:size]
	statestore.PutEntry(s.scratch, e)
	s.bytes += int64(size)
	if s.Room != nil {
		if err := s.Room(s.bytes); err != nil {
			return err
		}
	}
	return s.entries.add(ctx, group, s.scratch)
}

// block returns the staged entries of a group.
func (s *Stage) block(ctx context.Context, group functions.KeyGroup) ([]byte, error) {
	if err := s.need(ctx, s.entries.sizes[group]+min(s.entries.sizes[group], runBytes)); err != nil {
		return nil, fmt.Errorf("key group %d: %w", group, err)
	}
	block, err := s.entries.read(group, statestore.BlockHeaderBytes)
	if err == nil {
		statestore.PutBlockHeader(block, group, int(s.entries.records[group]))
	}
	return block, err
}

// scan visits the unexpired entries in some key groups of a checkpoint.
func (s *Stage) scan(ctx context.Context, m *checkpoint.Manifest, groups checkpoint.GroupSet, visit func(functions.KeyGroup, stored.Group) error) error {
	reader := stored.NewReader(s.names, stored.Filter{Kinds: stored.Kinds, Prefix: s.prefix})
	return s.files.Scan(ctx, m, groups, reader, loading.Cutoff(m, time.Now().UnixMilli()), visit)
}

// Prepare writes the staged entries as a delta.
func (s *Stage) Prepare(ctx context.Context) (err error) {
	defer func() { s.reserved.Release() }()
	groups := s.entries.groups()
	if groups.IsZero() {
		return nil
	}
	s.delta, err = s.files.Create(ctx, func(w *checkpoint.Writer) error {
		for group := range groups.All {
			block, err := s.block(ctx, group)
			if err == nil {
				err = w.Section(checkpoint.KindDelta, 0, group, "", block)
			}
			if err := cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
		}
		return nil
	})
	s.delta.Groups = groups
	return err
}

// Apply replaces the keys in a checkpoint, after Prepare.
func (s *Stage) Apply(ctx context.Context, e *rewrite.Edit) error {
	if !reflect.DeepEqual(layoutOf(e.Job, e.Dictionary, s.name), s.layout) || e.Manifest.KeyGroups != s.groups {
		return s.outdated()
	}
	if s.Values.Outdated(e.Job) {
		return overtaken("a deployment has changed the code that the values were checked with")
	}
	if err := s.checkErasures(ctx, e.Manifest); err != nil {
		return err
	}
	if s.cleared != 0 {
		if err := e.Patch(ctx, s.keys.groups(), s.filter(s.cleared), s.deleteReplaced); err != nil {
			return err
		}
	}
	if s.delta.Name != "" {
		e.AddDelta(s.delta)
	}
	facts.Edit(e.Manifest, facts.Edited{PagedMaps: s.paged})
	return s.markHistories(ctx, e)
}

func (s *Stage) outdated() error {
	return overtaken("a deployment has changed the states or key groups of " + s.name.String())
}

func overtaken(cause string) error {
	return status.Error(status.Conflict, "deploy-in-progress", "the job changed during the request", cause+"; nothing was changed; run the command again")
}

func (s *Stage) deleteReplaced(group functions.KeyGroup, current stored.Group, out *statestore.BlockWriter) (err error) {
	var keys map[string]stagedKey
	for e := range current {
		if keys == nil {
			if keys, err = s.keysIn(group); err != nil {
				return err
			}
		}
		if st := s.stateOf(e); st != nil && keys[string(e.Owner)].states&st.bit != 0 {
			out.Add(&statestore.Entry{State: e.State, Key: e.Key})
		}
	}
	return nil
}
