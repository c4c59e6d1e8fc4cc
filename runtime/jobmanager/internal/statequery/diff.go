package statequery

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Diff compares two snapshots of a job. Unless yield is nil, it is called with each differing value
// of a declared state, decoded according to types, until it returns false.
func Diff(ctx context.Context, from, to *Snapshot, types map[functions.StateKey]string, yield func(ValueDiff) bool) (CheckpointDiff, error) {
	return compare(ctx, from, to, types, nil, yield)
}

func compare(ctx context.Context, from, to *Snapshot, types map[functions.StateKey]string, canonical checkpoint.Canonical, yield func(ValueDiff) bool) (CheckpointDiff, error) {
	states := from.Dictionary.States // one list is a prefix of the other
	if more := to.Dictionary.States; len(more) > len(states) {
		states = more
	}
	var differs func(*checkpoint.Difference) bool
	if yield != nil {
		windows := windowOperators(from, to)
		differs = func(d *checkpoint.Difference) bool {
			id := int(d.State &^ functions.MapEntries)
			if d.State >= functions.DelayedState || id >= len(states) {
				return true
			}
			if o := windows[id]; o != nil {
				v, shown := windowDiff(d, states[id], o)
				return !shown || yield(v)
			}
			v, shown := valueDiff(d, states[id], types[states[id]], from.Manifest.KeyGroups)
			return !shown || yield(v)
		}
	}
	select {
	case from.Pool.scans <- struct{}{}:
	case <-ctx.Done():
		return CheckpointDiff{}, ctx.Err()
	}
	defer func() { <-from.Pool.scans }()
	a, b := from.Manifest, to.Manifest
	changes, err := checkpoint.DiffCanonical(ctx, from.Pool.storage, a, b, time.Now().UnixMilli(), canonical, differs)
	if err != nil {
		return CheckpointDiff{}, from.explain(ctx, to.explain(ctx, err))
	}
	diff := CheckpointDiff{From: a.Number, To: b.Number, States: []StateDiff{}}
	for id, c := range changes {
		s := StateDiff{State: "answers", Added: c.Added, Changed: c.Changed, Removed: c.Removed, Same: c.Same, Bytes: c.Bytes}
		switch {
		case id == deadletter.State:
			s.State = "dead letters"
		case id == mapindex.State:
			s.State = "map indexes"
		case id == functions.DelayedState:
			s.State = "delayed messages"
		case int(id&^functions.MapEntries) < len(states) && id&functions.MapEntries != 0 && id != functions.AnswersState:
			of := states[id&^functions.MapEntries]
			s.Function, s.State = of.Function.String(), of.State+" (entries)"
		case int(id) < len(states):
			s.Function, s.State = states[id].Function.String(), states[id].State
		}
		diff.States = append(diff.States, s)
	}
	slices.SortFunc(diff.States, func(a, b StateDiff) int {
		return cmp.Or(cmp.Compare(a.Function, b.Function), cmp.Compare(a.State, b.State))
	})
	return diff, nil
}

// valueDiff describes one difference. shown is false for a map's key list, because its entries are
// shown.
func valueDiff(d *checkpoint.Difference, state functions.StateKey, kind string, groups int) (v ValueDiff, shown bool) {
	if state.State == functions.WorkflowState {
		return runDiff(d, state)
	}
	name := d.Key
	if _, value, mapped := functions.MapType(kind); mapped || d.State&functions.MapEntries != 0 {
		address, key, ok := functions.SplitMapEntry([]byte(d.Key))
		if d.State&functions.MapEntries == 0 || !ok {
			return v, false
		}
		if state.Broadcast() && functions.GroupOf(functions.Hash(address), groups) != 0 {
			return v, false // all copies are equal
		}
		name, state.State, kind = string(address), state.State+"["+mapKeyText(kind, key)+"]", value
	}
	v = ValueDiff{Function: state.Function.String(), KeyView: keyView(name), State: state.State, group: d.Group}
	if d.Before != nil {
		v.Before = readable(kind, d.Before)
	}
	if d.After != nil {
		v.After = readable(kind, d.After)
	}
	return v, true
}
