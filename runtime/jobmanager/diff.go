package jobmanager

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// ValueDiff is a value that two checkpoints do not have in common.
type ValueDiff struct {
	Function string `json:"function"`
	KeyView
	State  string `json:"state"`
	Before any    `json:"before,omitempty" doc:"absent: it was added"`
	After  any    `json:"after,omitempty" doc:"absent: it was removed"`
}

// DiffState yields the values that differ between two checkpoints that are kept, by their numbers, or savepoints of the job, by their
// names, until yield returns false. Only states that functions declare are compared.
func (m *Manager) DiffState(ctx context.Context, name, from, to string, yield func(ValueDiff) bool) error {
	_, err := m.diff(ctx, name, from, to, yield)
	return err
}

func (m *Manager) diff(ctx context.Context, name, from, to string, yield func(ValueDiff) bool) (CheckpointDiff, error) {
	j := m.master(name)
	if j == nil {
		return CheckpointDiff{}, unknownJob(name)
	}
	var cuts [2]*cut
	for i, at := range []string{from, to} {
		c, err := m.cut(ctx, j, at)
		if err != nil {
			return CheckpointDiff{}, err
		}
		defer c.release()
		cuts[i] = c
	}
	states := cuts[0].dictionary.States // both begin in the same way
	if more := cuts[1].dictionary.States; len(more) > len(states) {
		states = more
	}
	var differs func(*checkpoint.Difference) bool
	if yield != nil {
		types, err := ask1(ctx, j, func() (map[functions.StateKey]string, error) { return j.record.StateTypes(), nil })
		if err != nil {
			return CheckpointDiff{}, err
		}
		differs = func(d *checkpoint.Difference) bool {
			id := int(d.State &^ functions.MapEntries)
			if d.State >= functions.DelayedState || id >= len(states) {
				return true
			}
			v, shown := valueDiff(d, states[id], types[states[id]], cuts[0].manifest.KeyGroups)
			return !shown || yield(v)
		}
	}
	select {
	case m.readers.scans <- struct{}{}:
	case <-ctx.Done():
		return CheckpointDiff{}, ctx.Err()
	}
	defer func() { <-m.readers.scans }()
	a, b := cuts[0].manifest, cuts[1].manifest
	changes, err := checkpoint.Diff(ctx, m.config.Storage, a, b, time.Now().UnixMilli(), differs)
	if err != nil {
		return CheckpointDiff{}, cuts[0].swept(ctx, cuts[1].swept(ctx, err))
	}
	diff := CheckpointDiff{From: a.Number, To: b.Number, States: []StateDiff{}}
	for id, c := range changes {
		s := StateDiff{State: "answers", Added: c.Added, Changed: c.Changed, Removed: c.Removed, Same: c.Same, Bytes: c.Bytes}
		switch {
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

// valueDiff is how a value differs; shown is false for the list of a map's keys, as its entries differ too.
func valueDiff(d *checkpoint.Difference, state functions.StateKey, kind string, groups int) (v ValueDiff, shown bool) {
	name := d.Key
	if _, value, mapped := functions.MapType(kind); mapped || d.State&functions.MapEntries != 0 {
		address, key, ok := functions.SplitMapEntry([]byte(d.Key))
		if d.State&functions.MapEntries == 0 || !ok {
			return v, false
		}
		if state.Broadcast() && functions.GroupOf(functions.Hash(address), groups) != 0 {
			return v, false // all copies say the same
		}
		name, state.State, kind = string(address), state.State+"["+mapKeyText(kind, key)+"]", value
	}
	v = ValueDiff{Function: state.Function.String(), KeyView: keyView(name), State: state.State}
	if d.Before != nil {
		v.Before = readable(kind, d.Before)
	}
	if d.After != nil {
		v.After = readable(kind, d.After)
	}
	return v, true
}
