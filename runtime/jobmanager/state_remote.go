package jobmanager

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

func remoteKey(function functions.TypeName, key string) string {
	return string(functions.AppendRemoteKey(nil, function.Name, []byte(key)))
}

// readRemoteState reads the packed state of a remote function and returns its named values.
func readRemoteState(ctx context.Context, m *Manager, job string, function functions.TypeName, key string, read StateRead) (StateView, error) {
	only := read.State
	read.State = ""
	view, err := m.State(ctx, job, function.AnyName(), remoteKey(function, key), read)
	if err != nil {
		return view, err
	}
	if view, err = unpackState(view, function, key); err != nil || only == "" {
		return view, err
	}
	if view.States = slices.DeleteFunc(view.States, func(v StateValue) bool { return v.Name != only }); len(view.States) == 0 {
		return StateView{}, status.Error(status.NotFound, "unknown-key", "there is no state for this key",
			fmt.Sprintf("%s has no state %q for key %q, as of checkpoint %d", function, only, key, view.Checkpoint))
	}
	return view, nil
}

// editRemoteState deletes the state of a remote function's key.
func editRemoteState(ctx context.Context, m *Manager, job string, function functions.TypeName, key string, edit StateEdit) (StateView, error) {
	if !edit.Delete || edit.State != "" {
		return StateView{}, status.Error(status.Invalid, "state-value", "cannot edit a single state of a remote function",
			fmt.Sprintf("delete all states of the key, or send %s a message that changes the state; nothing was changed", function))
	}
	view, err := m.EditState(ctx, job, function.AnyName(), remoteKey(function, key), edit)
	if err != nil {
		return view, err
	}
	return unpackState(view, function, key)
}

func unpackState(view StateView, function functions.TypeName, key string) (_ StateView, err error) {
	view.Function, view.Key, view.KeyBytes = function.String(), key, statequery.BinaryKey(key)
	if len(view.States) > 0 {
		view.States, err = statequery.RemoteValues(view.States[0].Stored)
	}
	return view, err
}
