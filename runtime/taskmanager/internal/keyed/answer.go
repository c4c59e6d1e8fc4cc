package keyed

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// answerEntry locates a stored response. It is in the key group of the request's address, so it
// moves with that address.
func (st *Store) answerEntry(m *functions.Message, key []byte) statestore.Entry {
	name := held.ResponseKey(m.Target, m.Key, key)
	return statestore.Entry{
		Group: st.scope.GroupOf(m.Key), State: functions.AnswersState, Hash: functions.Hash(name), Key: name,
	}
}

func handlerOf(m *functions.Message) string {
	return string(abi.PseudoHeader(m.Ext, abi.HeaderHandler))
}

// SameRequest reports whether a and b have the same address, handler and Idempotency-Key.
func SameRequest(a, b *functions.Message) bool {
	return a.Target == b.Target && bytes.Equal(a.Key, b.Key) &&
		bytes.Equal(functions.Ext(a.Ext, functions.TagIdempotency), functions.Ext(b.Ext, functions.TagIdempotency)) &&
		handlerOf(a) == handlerOf(b)
}

// findAnswer returns the name for the response to m, and the response if it is stored.
//
// The first handler to use a key stores its response under the key itself, where earlier releases
// look for it during a rolling upgrade. Other handlers use a hash of the handler and the key.
func (st *Store) findAnswer(m *functions.Message, key []byte) (name []byte, _ router.Answer, _ error) {
	handler := handlerOf(m)
	names := [][]byte{held.HandlerName(handler, key), key}
	entries := []statestore.Entry{st.answerEntry(m, names[0]), st.answerEntry(m, names[1])}
	if err := st.Read(st.scope.Now, entries); err != nil {
		return nil, router.Answer{}, err
	}
	// A query about a dead letter names no handler if an earlier release sent it.
	anyHandler := m.Kind == functions.KindRead && abi.PseudoHeader(m.Ext, abi.HeaderHandler) == nil
	name = key
	for i := range entries {
		// A replay holds expiry, but a key that was free for a request stays free for it.
		if e := &entries[i]; !e.Present || e.Expires != 0 && e.Expires <= inputlog.AcceptedAt(m) {
			continue
		}
		stored, err := decodeAnswer(entries[i].Value)
		if err != nil || stored.Handler == nil || *stored.Handler == handler || anyHandler {
			return names[i], stored.Answer, err
		}
		name = names[0]
	}
	return name, router.Answer{}, nil
}

// Answer returns the stored response for an Idempotency-Key at the address and handler of m. Its
// status is 0 if there is none.
func (st *Store) Answer(m *functions.Message, key []byte) (router.Answer, error) {
	_, answer, err := st.findAnswer(m, key)
	return answer, err
}

// ErasedAnswer returns the response to m if it repeats an erased request, or nil.
func (st *Store) ErasedAnswer(m *functions.Message) (*router.Answer, error) {
	key := functions.Ext(m.Ext, functions.TagIdempotency)
	if key == nil || m.Kind != functions.KindRequest || Redriven(m) || functions.Ext(m.Ext, functions.TagReadOnly) != nil {
		return nil, nil
	}
	answer, err := st.Answer(m, key)
	if err != nil || !held.IsErased(key, &answer) {
		return nil, err
	}
	answer.Replayed = true
	return &answer, st.Trim()
}

// SaveAnswer stores the response to m under an Idempotency-Key. For a redriven dead letter, it also
// sets answer.Redriven.
func (st *Store) SaveAnswer(m *functions.Message, key []byte, answer *router.Answer) error {
	name, before, err := st.findAnswer(m, key)
	if err != nil {
		return err
	}
	entry := st.answerEntry(m, name)
	entry.Expires = cmp.Or(inputlog.AcceptedAt(m), st.scope.Now) + st.responseTTL(m.Target, key).Milliseconds()
	if Redriven(m) {
		answer.Redriven = before.Redriven + 1
		entry.Expires = 0 // the dead-letter topic may keep the letter indefinitely
	}
	entry.Present, entry.Value = true, encodeAnswer(*answer, new(handlerOf(m)))
	st.chargeResponse(functions.UserOf(m.Ext), &entry)
	if err := st.Write([]statestore.Entry{entry}); err != nil {
		return fmt.Errorf("store the response to a request: %w", err)
	}
	st.scope.Changed()
	return nil
}

// ResponseUsers returns a lower bound on the bytes of each user's stored responses. The count
// restarts with the task, and whenever a counted response may have expired.
func (st *Store) ResponseUsers() share.Tally {
	if st.scope.Now-st.responsesFrom >= idempotencyTTL.Milliseconds() {
		st.responseUsers, st.responsesFrom = nil, st.scope.Now
	}
	return st.responseUsers
}

func (st *Store) chargeResponse(user functions.User, e *statestore.Entry) {
	st.responseUsers.Add(user, int64(len(e.Key)+len(e.Value)))
}

// Redriven reports whether m is a dead letter that was submitted again.
func Redriven(m *functions.Message) bool { return functions.Ext(m.Ext, functions.TagRedrive) != nil }

// encodeAnswer uses JSON, because responses are rare and people read them when debugging.
func encodeAnswer(answer router.Answer, handler *string) []byte {
	b, err := json.Marshal(held.Response{Answer: answer, Handler: handler})
	if err != nil {
		panic(fmt.Sprintf("taskmanager: encode answer: %v", err))
	}
	return b
}

func decodeAnswer(b []byte) (held.Response, error) {
	var answer held.Response
	if err := json.Unmarshal(b, &answer); err != nil {
		return answer, fmt.Errorf("decode the stored response to a request: %w", err)
	}
	return answer, nil
}
