package taskmanager

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore"
)

// shownBytes bounds the state of one address that is shown, as JSON: a value of the largest size is, and what is larger
// would be in the way of the messages that keep a cluster together.
const shownBytes = 32 << 20

// queryState has the task that owns an address answer for its state. It goes through the mailbox, as calls do.
func (w *worker) queryState(q *wire.Query, answer *wire.Answer) {
	id, known := w.functionID(q.Function.String())
	if !known {
		answer.Refused = unknownFunction(q.Function)
		w.send(answer)
		return
	}
	correlation := w.manager.front.wait(waiter{worker: w, tell: func(a router.Answer) {
		answer.Number = a.Epoch
		switch {
		case a.Problem != nil && a.Status == http.StatusServiceUnavailable: // the attempt has ended
			answer.Problem = a.Problem.Error()
		case a.Problem != nil:
			answer.Refused = a.Problem
		case len(a.Body) > shownBytes && len(q.Edits) == 0:
			answer.Refused = tooLarge(q.Function, len(a.Body))
		default:
			if err := json.Unmarshal(a.Body, &answer.State); err != nil {
				panic(fmt.Sprintf("taskmanager: decode state: %v", err)) // it was encoded here
			}
			if len(a.Body) > shownBytes { // the edit is made: what it wrote is there
				answer.State = slices.DeleteFunc(answer.State, func(v wire.Value) bool {
					return !slices.ContainsFunc(q.Edits, func(e wire.Value) bool { return e.Name == v.Name })
				})
			}
		}
		w.send(answer)
	}})
	m := readMessage(id, q.Key, correlation)
	if q.Latest > 0 && len(q.Edits)+len(q.Erase)+len(q.Migrate) == 0 {
		m.Value = binary.LittleEndian.AppendUint64(nil, q.Latest) // see mayOvertake
	}
	if len(q.Edits) > 0 {
		m.Ext = functions.AppendExt(m.Ext, functions.TagEdit, encodeState(q.Edits))
	}
	for _, key := range q.Migrate {
		w.enqueue(&functions.Message{Target: id, Sender: functions.NoSender, Kind: functions.KindMigrate, Key: key, Time: m.Time})
	}
	if len(q.Erase)+len(q.Migrate) > 0 { // of migrations only the end is told
		m.Ext = functions.AppendExt(m.Ext, functions.TagErase, encodeState(q.Erase))
	}
	if !w.enqueue(m) {
		w.manager.front.answer(correlation, router.Answer{Status: http.StatusServiceUnavailable, Problem: &router.Problem{Title: "the job is starting or ending"}})
	}
}

func unknownFunction(name functions.TypeName) *router.Problem {
	return &router.Problem{Type: "unknown-function", Title: "no such function", Status: http.StatusNotFound,
		Detail: fmt.Sprintf("the version that runs has no function %s", name), Docs: "docs/errors.md#unknown-function"}
}

// encodeState writes values for who asks; JSON, as it is rare.
func encodeState[T wire.Value | wire.Erased](values []T) []byte {
	b, err := json.Marshal(values)
	if err != nil {
		panic(fmt.Sprintf("taskmanager: encode state: %v", err))
	}
	return b
}

// serveReads answers linearizable state reads: after every invocation that came before them, at the next commit point.
func (t *task) serveReads() error {
	for i := range t.reads {
		m := &t.reads[i]
		if m.Kind == functions.KindChange {
			if err := t.broadcast.Receive(m); err != nil {
				return err
			}
			continue
		}
		if key := functions.Ext(m.Ext, functions.TagIdempotency); key != nil {
			if err := t.serveRedrive(m, key); err != nil {
				return err
			}
			continue
		}
		serve := t.serveState
		if functions.Ext(m.Ext, functions.TagErase) != nil {
			serve = t.serveErase
		}
		if err := serve(m); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(t.reads, func(m functions.Message) bool { return m.Kind == functions.KindRead }) {
		t.yielder.handOver()
	}
	if len(t.reads) > 0 {
		if err := t.state.Trim(); err != nil {
			return err
		}
	}
	clear(t.reads)
	t.reads = t.reads[:0]
	return t.broadcast.Flush()
}

// serveState makes the edits that a message asks for, all or none, and answers with the state that there is then.
func (t *task) serveState(m *functions.Message) error {
	function := &t.scope.Plan.Functions[m.Target]
	if function.Module < 0 {
		t.output.Reply(m, router.Answer{Status: http.StatusNotFound, Problem: unknownFunction(function.Name)})
		return nil
	}
	edits := functions.Ext(m.Ext, functions.TagEdit)
	if edits != nil {
		refused, err := t.edit(m, edits, function.Specs, t.places(function, m.Key))
		if err != nil {
			return err
		}
		if refused != nil {
			t.output.Reply(m, router.Answer{Status: refused.Status, Problem: refused})
			return nil
		}
	}
	places := t.places(function, m.Key)
	if err := t.state.Read(t.scope.Now, places); err != nil {
		return err
	}
	values := valuesOf(function, places, t.scope.Now)
	if edits == nil && len(function.Maps) == 0 {
		return t.answerRead(m, places, values)
	}
	for _, id := range function.Maps {
		items, err := t.state.MapEntries(t.state.Home(m.Key, id.State), id)
		if err != nil {
			return err
		}
		v := wire.Value{Name: function.Specs[len(values)].Name, Type: function.Specs[len(values)].Type, Present: len(items) > 0}
		if size := sizeOf(items); size > shownBytes { // ahead of any copy of it
			if edits == nil {
				t.output.Reply(m, router.Answer{Status: http.StatusUnprocessableEntity, Problem: tooLarge(function.Name, size)})
				return nil
			}
			items = nil // who edits another state is not told of this one
		}
		for _, e := range items {
			_, key, _ := functions.SplitMapEntry(e.Key)
			v.Bytes = functions.AppendPart(functions.AppendPart(v.Bytes, key), e.Value)
		}
		values = append(values, v)
	}
	t.output.Reply(m, router.Answer{Status: statusOK, Body: encodeState(values)})
	return nil
}

// places are where a function has its values for a key, in the order of its states.
func (t *task) places(function *plan.Function, key []byte) []statestore.Entry {
	hash := functions.Hash(key)
	entries := make([]statestore.Entry, len(function.States))
	for i, id := range function.States {
		entries[i] = statestore.Entry{Group: functions.GroupOf(hash, t.scope.Groups), State: id, Hash: hash, Key: key}
	}
	return entries
}

// serveErase takes values away that no function declares any more. To do it twice does no harm, and so it is done whoever waits.
func (t *task) serveErase(m *functions.Message) error {
	var values []wire.Erased
	if err := json.Unmarshal(functions.Ext(m.Ext, functions.TagErase), &values); err != nil {
		return fmt.Errorf("values to erase: %w", err)
	}
	writes := make([]statestore.Entry, len(values))
	for i, v := range values {
		writes[i] = statestore.Entry{Group: t.scope.GroupOf(m.Key), State: v.State, Hash: functions.Hash(v.Key), Key: v.Key}
	}
	t.scope.Changed()
	if err := t.state.Write(writes); err != nil {
		return err
	}
	t.output.Reply(m, router.Answer{Status: statusOK, Body: encodeState([]wire.Value{})})
	return nil
}

// tooLarge refuses to show the state of an address.
func tooLarge(function functions.TypeName, size int) *router.Problem {
	return &router.Problem{Type: "state-too-large", Title: "the state is too large to be shown", Status: http.StatusUnprocessableEntity,
		Detail: fmt.Sprintf("state of %s for this key has %d bytes as text, and up to %d are shown; read one state alone, out of the last checkpoint", function, size, shownBytes),
		Docs:   "docs/errors.md#state-too-large"}
}

func sizeOf(entries []statestore.Entry) (sum int) {
	for i := range entries {
		sum += len(entries[i].Key) + len(entries[i].Value)
	}
	return sum
}

// edit writes values in place of a function. places are of its states, in their order. An edit that comes out of a checkpoint is
// not made: who asked for it was told that it was not answered, and may have gone on since.
func (t *task) edit(m *functions.Message, edits []byte, specs []functions.StateSpec, places []statestore.Entry) (*router.Problem, error) {
	if !awaited(m) {
		return nil, nil
	}
	var values []wire.Value
	if err := json.Unmarshal(edits, &values); err != nil {
		return nil, fmt.Errorf("edit of state: %w", err)
	}
	var writes []statestore.Entry
	for _, v := range values {
		at := stateIndex(specs, v.Name)
		if at >= 0 && v.Type != specs[at].Type {
			return &router.Problem{Type: "state-value", Title: "the value does not fit the state", Status: http.StatusUnprocessableEntity, Docs: "docs/errors.md#state-value",
				Detail: fmt.Sprintf("state %q is %s in the version that runs by now, and was %s; nothing was changed", v.Name, specs[at].Type, v.Type)}, nil
		}
		if at < 0 {
			return &router.Problem{Type: "unknown-state", Title: "no such state", Status: http.StatusNotFound, Docs: "docs/errors.md#unknown-state",
				Detail: fmt.Sprintf("the version that runs has no state %q in this function; nothing was changed", v.Name)}, nil
		}
		if at >= len(places) { // the JobManager lets maps be deleted only
			cleared, err := t.state.ClearMap(m.Key, t.scope.Plan.Functions[m.Target].Maps[at-len(places)])
			if err != nil {
				return nil, err
			}
			writes = append(writes, cleared...)
			continue
		}
		write := places[at]
		write.Present, write.Value, write.Expires = v.Present, v.Bytes, t.scope.Plan.Functions[m.Target].Lifetimes.Expiry(at, t.scope.Now)
		writes = append(writes, write)
	}
	t.scope.Changed()
	return nil, t.state.Write(writes)
}

func stateIndex(specs []functions.StateSpec, name string) int {
	for i := range specs {
		if specs[i].Name == name {
			return i
		}
	}
	return -1
}

// awaited tells that somebody may wait for the answer to a message: see forgetCaller.
func awaited(m *functions.Message) bool {
	return len(bytes.Trim(functions.Ext(m.Ext, functions.TagCorrelation), "\x00")) > 0
}
