package inspect

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore"
)

// describeMillis is shorter than the operator's wait, so that an abandoned edit cannot apply later.
const describeMillis = 8000

// editRemote changes one of the values in a remote function's state, and responds. A stored value
// keeps its type and expiry time. For another, it needs the declaration, which is nil at first.
func (s *Server) editRemote(m *functions.Message, edit *wire.RemoteEdit, declared *statefun.StateSpec) error {
	function := &s.scope.Plan.Functions[m.Target]
	places := s.places(function, m.Key)
	if err := s.state.Read(s.scope.Now, places); err != nil {
		return err
	}
	var values statefun.Values
	entry := &places[0]
	err := values.Decode(entry.Value, s.scope.Cutoff())
	if err != nil {
		return s.refuseValue(m, edit, err)
	}
	at := values.Index([]byte(edit.State))
	if at < 0 {
		if declared == nil {
			return s.editUndeclared(m, edit)
		}
		at, values = len(values), append(values, statefun.Value{Name: declared.Name, Type: declared.Type, Expires: declared.Expires(s.scope.Now)})
	}
	switch v := &values[at]; {
	case edit.Delete:
		values = slices.Delete(values, at, at+1)
	case edit.Raw:
		v.Bytes = edit.Value
		if statefun.Malformed(v.Type, v.Bytes) {
			return s.refuseValue(m, edit, fmt.Errorf("the bytes are not an encoded %s", v.Type))
		}
	default:
		if v.Bytes, err = v.Parse(edit.Value, edit.Quoted); err != nil {
			return s.refuseValue(m, edit, fmt.Errorf("its type is %s: %w", v.Type, err))
		}
	}
	entry.Value, entry.Present, entry.Expires = values.Append(nil), len(values) > 0, values.Expires()
	if len(entry.Value) > statestore.MaxValueBytes {
		return s.refuseValue(m, edit, fmt.Errorf("the states of this key would exceed %d bytes", statestore.MaxValueBytes))
	}
	s.scope.Changed()
	s.scope.Expose()
	s.output.Reply(m, router.Answer{Status: http.StatusOK, Body: Encode(valuesOf(function, places, s.scope.Cutoff()))})
	if err := s.state.Write(places); err != nil {
		return err
	}
	return s.markEdit(m)
}

// editUndeclared repeats an edit after the service has declared its state.
func (s *Server) editUndeclared(queued *functions.Message, edit *wire.RemoteEdit) error {
	m, deadline := new(*queued), s.scope.Steady+describeMillis
	m.Key, m.Ext = bytes.Clone(m.Key), bytes.Clone(m.Ext)
	return s.Describe(m, func(schema statefun.Schema, err error) error {
		if err == nil && s.scope.Steady > deadline {
			err = errors.New("timeout")
		}
		if err != nil {
			return s.refuseValue(m, edit, fmt.Errorf("the key has no such value, so the service must report its type: %w", err))
		}
		var names []string
		for i := range schema {
			if string(schema[i].Name) == edit.State {
				return s.editRemote(m, edit, &schema[i])
			}
			names = append(names, string(schema[i].Name))
		}
		return s.refuse(m, &router.Problem{Type: "unknown-state", Title: "no such state", Status: http.StatusNotFound,
			Detail: fmt.Sprintf("the function declares the states %q, but not %q; nothing was changed", names, edit.State)})
	})
}

func (s *Server) refuseValue(m *functions.Message, edit *wire.RemoteEdit, cause error) error {
	return s.refuse(m, &router.Problem{Type: "state-value", Title: "cannot edit this state", Status: http.StatusUnprocessableEntity,
		Detail: fmt.Sprintf("state %q: %.1000s; nothing was changed", edit.State, cause)})
}

func (s *Server) refuse(m *functions.Message, p *router.Problem) error {
	p.Docs = "docs/reference/errors.md#" + p.Type
	s.output.Reply(m, router.Answer{Status: p.Status, Problem: p})
	return nil
}
