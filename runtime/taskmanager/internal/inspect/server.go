// Package inspect serves an operator's reads and edits of a running task's state.
//
// A linearizable read or an edit travels through the task's queue and is answered once everything
// that it saw is committed. A committed read bypasses the queue and returns the state as of the
// last checkpoint.
package inspect

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/statestore"
)

// MaxBytes limits the JSON form of one address's state. It admits the largest value; more would
// delay control messages on the same connection.
const MaxBytes = 32 << 20

// Server handles the state queries of one task, on the task's goroutine.
type Server struct {
	// Describe is remote.Dispatcher.Describe. It must be set if the job has endpoints.
	Describe func(*functions.Message, func(statefun.Schema, error) error) error
	// Decide is outbound.Holds.Decide.
	Decide func(name []byte, decision *replayplan.CallDecision) (found bool, _ error)
	// Gauge, if set, says whether there is room for the marker of an edit.
	Gauge *quota.Gauge

	scope   *scope.Scope
	state   *keyed.Store
	timers  *timers.Index
	output  *output.Buffer
	history *History
	backlog int64
}

// New returns a Server. Reads may overtake uncommitted records while the ingress lag exceeds
// backlog.
func New(s *scope.Scope, state *keyed.Store, alarms *timers.Index, out *output.Buffer, history *History, backlog int64) *Server {
	return &Server{scope: s, state: state, timers: alarms, output: out, history: history, backlog: backlog}
}

// Serve handles a message of KindRead. All earlier messages must have run.
func (s *Server) Serve(m *functions.Message) error {
	if key := functions.Ext(m.Ext, functions.TagIdempotency); key != nil {
		return s.serveRedrive(m, key)
	}
	if functions.Ext(m.Ext, functions.TagErase) != nil {
		return s.serveErase(m)
	}
	return s.serveState(m)
}

// serveState applies a message's edits, all or none, and responds with the resulting state.
func (s *Server) serveState(m *functions.Message) error {
	function := &s.scope.Plan.Functions[m.Target]
	if function.Module < 0 {
		s.output.Reply(m, router.Answer{Status: http.StatusNotFound, Problem: UnknownFunction(function.Name)})
		return nil
	}
	edits := functions.Ext(m.Ext, functions.TagEdit)
	if edits != nil && awaited(m) { // the caller of a restored edit was told that it failed
		var values []wire.Value
		if err := json.Unmarshal(edits, &values); err != nil {
			return fmt.Errorf("decode state edit: %w", err)
		}
		if len(values) == 1 && values[0].Call != nil {
			return s.decideCall(m, values[0].Call)
		}
		if len(values) == 1 && values[0].Remote != nil {
			return s.editRemote(m, values[0].Remote, nil)
		}
		refused, err := s.edit(m, values, function.Specs, s.places(function, m.Key))
		if err != nil {
			return err
		}
		if refused != nil {
			s.output.Reply(m, router.Answer{Status: refused.Status, Problem: refused})
			return nil
		}
		if err := s.markEdit(m); err != nil {
			return err
		}
	}
	places := s.places(function, m.Key)
	if err := s.state.Read(s.scope.Now, places); err != nil {
		return err
	}
	values := valuesOf(function, places, s.scope.Cutoff())
	if edits == nil && len(function.Maps) == 0 {
		return s.answerRead(m, places, values)
	}
	for _, id := range function.Maps {
		items, err := s.state.MapEntries(s.state.Home(m.Key, id.State), id, MaxBytes)
		if err != nil {
			return err
		}
		v := wire.Value{Name: function.Specs[len(values)].Name, Type: function.Specs[len(values)].Type, Present: len(items) > 0}
		if size := sizeOf(items); size > MaxBytes { // checked before copying
			if edits == nil {
				s.output.Reply(m, router.Answer{Status: http.StatusUnprocessableEntity, Problem: TooLarge(function.Name, size)})
				return nil
			}
			items = nil // the response to an edit omits the oversized state
		}
		for _, e := range items {
			_, key, _ := functions.SplitMapEntry(e.Key)
			v.Bytes = functions.AppendPart(functions.AppendPart(v.Bytes, key), e.Value)
		}
		values = append(values, v)
	}
	s.output.Reply(m, router.Answer{Status: http.StatusOK, Body: Encode(values)})
	return nil
}

// places returns an empty entry for each of a function's States at key.
func (s *Server) places(function *plan.Function, key []byte) []statestore.Entry {
	hash := functions.Hash(key)
	entries := make([]statestore.Entry, len(function.States))
	for i, id := range function.States {
		entries[i] = statestore.Entry{Group: functions.GroupOf(hash, s.scope.Groups), State: id, Hash: hash, Key: key}
	}
	return entries
}

// serveRedrive reports the outcome of a dead letter's redrives.
func (s *Server) serveRedrive(m *functions.Message, key []byte) error {
	answer, err := s.state.Answer(m, key)
	if err != nil {
		return err
	}
	result := wire.Redrive{Times: answer.Redriven, Dropped: deadletter.Dropped(&answer)}
	if result.Times > 0 && result.Dropped == "" {
		if result.Through = answer.Problem == nil; !result.Through {
			result.Cause = answer.Problem.Detail
		}
	}
	body, err := json.Marshal(result)
	if err != nil {
		panic(fmt.Sprintf("taskmanager: encode redrive: %v", err))
	}
	s.output.Reply(m, router.Answer{Status: http.StatusOK, Body: body})
	return nil
}

// UnknownFunction is the error for a function that the running version does not have.
func UnknownFunction(name functions.TypeName) *router.Problem {
	return &router.Problem{Type: "unknown-function", Title: "no such function", Status: http.StatusNotFound,
		Detail: fmt.Sprintf("the running version has no function %s", name), Docs: "docs/reference/errors.md#unknown-function"}
}

// TooLarge is the error for state that exceeds MaxBytes.
func TooLarge(function functions.TypeName, size int) *router.Problem {
	return &router.Problem{Type: "state-too-large", Title: "the state is too large to show", Status: http.StatusUnprocessableEntity,
		Detail: fmt.Sprintf("state of %s for this key has at least %d bytes as text, and the limit is %d; read a single state from the last checkpoint instead", function, size, MaxBytes),
		Docs:   "docs/reference/errors.md#state-too-large"}
}

// Encode returns the JSON form in which values travel in messages and responses.
func Encode[T wire.Value | wire.Erased](values []T) []byte {
	b, err := json.Marshal(values)
	if err != nil {
		panic(fmt.Sprintf("taskmanager: encode state: %v", err))
	}
	return b
}

func sizeOf(entries []statestore.Entry) (sum int) {
	for i := range entries {
		sum += len(entries[i].Key) + len(entries[i].Value)
	}
	return sum
}

// valuesOf copies a function's unexpired values out of entries.
func valuesOf(function *plan.Function, entries []statestore.Entry, now int64) []wire.Value {
	values := make([]wire.Value, len(entries))
	for i := range entries {
		e := &entries[i]
		values[i] = wire.Value{Name: function.Specs[i].Name, Type: function.Specs[i].Type}
		if e.Present && (e.Expires == 0 || e.Expires > now) {
			values[i].Present, values[i].Bytes = true, bytes.Clone(e.Value)
		}
	}
	return values
}
