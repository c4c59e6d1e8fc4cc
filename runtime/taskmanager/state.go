package taskmanager

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/inspect"
)

// queryState has the task that owns an address answer for its state. It goes through the mailbox, as calls do.
func (w *worker) queryState(q *wire.Query, answer *wire.Answer) {
	id, known := w.functionID(q.Function.String())
	if !known {
		answer.Refused = inspect.UnknownFunction(q.Function)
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
		case len(a.Body) > inspect.MaxBytes && len(q.Edits) == 0:
			answer.Refused = inspect.TooLarge(q.Function, len(a.Body))
		default:
			if err := json.Unmarshal(a.Body, &answer.State); err != nil {
				panic(fmt.Sprintf("taskmanager: decode state: %v", err)) // it was encoded here
			}
			if len(a.Body) > inspect.MaxBytes { // the edit is made: what it wrote is there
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
		m.Ext = functions.AppendExt(m.Ext, functions.TagEdit, inspect.Encode(q.Edits))
	}
	for _, key := range q.Migrate {
		w.enqueue(&functions.Message{Target: id, Sender: functions.NoSender, Kind: functions.KindMigrate, Key: key, Time: m.Time})
	}
	if len(q.Erase)+len(q.Migrate) > 0 { // of migrations only the end is told
		m.Ext = functions.AppendExt(m.Ext, functions.TagErase, inspect.Encode(q.Erase))
	}
	if !w.enqueue(m) {
		w.manager.front.answer(correlation, router.Answer{Status: http.StatusServiceUnavailable, Problem: &router.Problem{Title: "the job is starting or ending"}})
	}
}

// serveControl handles the state reads and broadcast changes that were dequeued with a batch.
func (t *task) serveControl(messages []functions.Message) error {
	if len(messages) == 0 {
		return nil
	}
	served := false
	for i := range messages {
		var err error
		if m := &messages[i]; m.Kind == functions.KindChange {
			err = t.broadcast.Receive(m)
		} else {
			served, err = true, t.inspector.Serve(m)
		}
		if err != nil {
			return err
		}
	}
	if served {
		t.yielder.handOver()
	}
	if err := t.state.Trim(); err != nil {
		return err
	}
	return t.broadcast.Flush()
}
