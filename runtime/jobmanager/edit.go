package jobmanager

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// StateEdit is what somebody changes in the state of a key, in place of its function.
type StateEdit struct {
	State  string // empty deletes all that the function declares
	Delete bool
	Form   ValueForm
	Value  []byte
	By     string // who asks, for the events of the job
}

// EditState changes the state of a key, and answers with what there is then, once that is committed. It goes through the key's
// mailbox as a call does, and takes effect within one epoch. The job's events have who asked for it before anything is changed: an edit
// that they cannot take is refused.
func (m *Manager) EditState(ctx context.Context, name string, function functions.TypeName, key string, edit StateEdit) (StateView, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return StateView{}, err
	}
	if h.IsRemote(function) {
		return editRemoteState(ctx, m, name, function, key, edit)
	}
	spec, err := h.Function(function)
	if err != nil {
		return StateView{}, err
	}
	if err := checkKey(key); err != nil {
		return StateView{}, err
	}
	if err := m.checkWindowEdit(ctx, h, &spec, key, &edit); err != nil {
		return StateView{}, err
	}
	edits, err := edit.values(function, spec.States)
	if err != nil {
		return StateView{}, err
	}
	if err := h.RecordEdit(ctx, edit.event(function, key, edits)); err != nil {
		return StateView{}, err
	}
	view, err := currentState(ctx, h, wire.Query{Function: function, Key: []byte(key), Edits: edits})
	if err != nil {
		return StateView{}, err
	}
	if err := m.addWindows(ctx, h, &spec, key, view.States); err != nil {
		return StateView{}, fmt.Errorf("the edit is committed, but the key's windows cannot be read: %w", err)
	}
	return view, nil
}

// values are what the task is to write.
func (e *StateEdit) values(function functions.TypeName, specs []functions.StateSpec) (edits []wire.Value, err error) {
	if e.Delete && e.State == "" {
		for _, s := range specs {
			if !s.Shared() {
				edits = append(edits, wire.Value{Name: s.Name, Type: s.Type})
			}
		}
		if edits == nil {
			return nil, status.Error(status.NotFound, "unknown-state", "no such state", fmt.Sprintf("%s declares no state of its own", function))
		}
		return edits, nil
	}
	at := slices.IndexFunc(specs, func(s functions.StateSpec) bool { return s.Name == e.State })
	if at < 0 {
		return nil, unknownState(function, e.State, specs)
	}
	if specs[at].Shared() {
		return nil, status.Error(status.Invalid, "state-value", "only functions can change shared state", fmt.Sprintf(
			"state %q of %s is shared between keys, so change it from a function; nothing was changed", e.State, function))
	}
	if e.Delete {
		edits = []wire.Value{{Name: e.State, Type: specs[at].Type}}
		for _, s := range specs {
			if of, former := s.Former(); former && of == e.State { // the next call would bring it back
				edits = append(edits, wire.Value{Name: s.Name, Type: s.Type})
			}
		}
		return edits, nil
	}
	if statequery.IsCollection(specs[at].Type) {
		return nil, unsettable(function, specs[at])
	}
	stored, err := statequery.Encode(specs[at].Type, e.Form, e.Value)
	if err != nil {
		return nil, status.Error(status.Invalid, "state-value", "invalid value for this state",
			fmt.Sprintf("state %q of %s is %s: %v; nothing was changed", e.State, function, specs[at].Type, err))
	}
	return []wire.Value{{Name: e.State, Type: specs[at].Type, Present: true, Bytes: stored}}, nil
}

// event is what the job's events are to say of it: not the value, which may be nobody's business.
func (e *StateEdit) event(function functions.TypeName, key string, edits []wire.Value) Event {
	var names []string
	for _, v := range edits {
		names = append(names, v.Name)
	}
	kind := eventlog.StateSet
	if e.Delete {
		kind = eventlog.StateDeleted
	}
	return Event{Kind: kind, Detail: fmt.Sprintf("%s of %s %q, requested by %s", strings.Join(names, ", "), function, key, e.By)}
}

// unsettable refuses to set a map or a list.
func unsettable(function functions.TypeName, state functions.StateSpec) error {
	return status.Error(status.Invalid, "state-value", "a map or a list cannot be set", fmt.Sprintf(
		"state %q of %s is %s: delete it, or have the function set its entries; nothing was changed", state.Name, function, state.Type))
}
