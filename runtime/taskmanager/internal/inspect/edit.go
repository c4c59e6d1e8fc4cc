package inspect

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore"
)

// serveErase deletes values that no function declares any more. It is idempotent, so it also runs
// for a restored message.
func (s *Server) serveErase(m *functions.Message) error {
	var values []wire.Erased
	if err := json.Unmarshal(functions.Ext(m.Ext, functions.TagErase), &values); err != nil {
		return fmt.Errorf("decode values to erase: %w", err)
	}
	writes := make([]statestore.Entry, len(values))
	for i, v := range values {
		writes[i] = statestore.Entry{Group: s.scope.GroupOf(m.Key), State: v.State, Hash: functions.Hash(v.Key), Key: v.Key}
	}
	s.scope.Changed()
	if err := s.state.Write(writes); err != nil {
		return err
	}
	s.output.Reply(m, router.Answer{Status: http.StatusOK, Body: Encode([]wire.Value{})})
	return nil
}

// edit writes an operator's values; places are the function's entries.
func (s *Server) edit(m *functions.Message, values []wire.Value, specs []functions.StateSpec, places []statestore.Entry) (*router.Problem, error) {
	if len(values) == 1 && values[0].Timer != nil {
		return s.editTimer(m, values[0].Timer)
	}
	var writes []statestore.Entry
	var cleared []plan.Collection
	for _, v := range values {
		at := stateIndex(specs, v.Name)
		if at >= 0 && v.Type != specs[at].Type {
			return &router.Problem{Type: "state-value", Title: "the value does not match the state's type", Status: http.StatusUnprocessableEntity, Docs: "docs/reference/errors.md#state-value",
				Detail: fmt.Sprintf("state %q has type %s in the running version, not %s; nothing was changed", v.Name, specs[at].Type, v.Type)}, nil
		}
		if at < 0 {
			return &router.Problem{Type: "unknown-state", Title: "no such state", Status: http.StatusNotFound, Docs: "docs/reference/errors.md#unknown-state",
				Detail: fmt.Sprintf("the running version has no state %q in this function; nothing was changed", v.Name)}, nil
		}
		if at >= len(places) { // the JobManager allows only deletion of maps
			cleared = append(cleared, s.scope.Plan.Functions[m.Target].Maps[at-len(places)])
			continue
		}
		write := places[at]
		write.Present, write.Value, write.Expires = v.Present, v.Bytes, s.scope.Plan.Functions[m.Target].Lifetimes.Expiry(at, s.scope.Now)
		writes = append(writes, write)
	}
	s.scope.Changed()
	for _, c := range cleared {
		if err := s.state.ClearMap(m.Key, c, s.state.Write); err != nil {
			return nil, err
		}
	}
	return nil, s.state.Write(writes)
}

func stateIndex(specs []functions.StateSpec, name string) int {
	for i := range specs {
		if specs[i].Name == name {
			return i
		}
	}
	return -1
}

// awaited reports whether a caller may be waiting for m; see queue.ForgetCaller.
func awaited(m *functions.Message) bool {
	return len(bytes.Trim(functions.Ext(m.Ext, functions.TagCorrelation), "\x00")) > 0
}
