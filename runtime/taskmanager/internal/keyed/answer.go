package keyed

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/statestore"
)

// idempotencyTTL is how long a response is kept for retries with the same Idempotency-Key.
const idempotencyTTL = 24 * time.Hour

// webhookTTL covers the 76 hours of retries that Standard Webhooks suggests.
const webhookTTL = 96 * time.Hour

// answerEntry locates a stored response. It is in the key group of the request's address, so it
// moves with that address.
func (st *Store) answerEntry(m *functions.Message, key []byte) statestore.Entry {
	name := make([]byte, 0, 4+len(m.Key)+len(key))
	name = binary.LittleEndian.AppendUint16(name, m.Target)
	name = binary.LittleEndian.AppendUint16(name, uint16(len(m.Key)))
	name = append(append(name, m.Key...), key...)
	return statestore.Entry{
		Group: st.scope.GroupOf(m.Key), State: functions.AnswersState, Hash: functions.Hash(name), Key: name,
	}
}

// Answer returns the stored response for an Idempotency-Key at the address of m. Its status is 0 if
// there is none.
func (st *Store) Answer(m *functions.Message, key []byte) (router.Answer, error) {
	entries := []statestore.Entry{st.answerEntry(m, key)}
	if err := st.Read(st.scope.Now, entries); err != nil || !entries[0].Present {
		return router.Answer{}, err
	}
	return decodeAnswer(entries[0].Value)
}

// SaveAnswer stores the response to m under an Idempotency-Key. For a redriven dead letter, it also
// sets answer.Redriven.
func (st *Store) SaveAnswer(m *functions.Message, key []byte, answer *router.Answer) error {
	entry := st.answerEntry(m, key)
	entry.Expires = st.scope.Now + idempotencyTTL.Milliseconds()
	if bytes.HasPrefix(key, []byte(router.WebhookPrefix)) {
		entry.Expires = st.scope.Now + webhookTTL.Milliseconds()
	}
	if Redriven(m) {
		before, err := st.Answer(m, key)
		if err != nil {
			return err
		}
		answer.Redriven = before.Redriven + 1
		entry.Expires = 0 // the dead-letter topic may keep the letter indefinitely
	}
	entry.Present, entry.Value = true, encodeAnswer(*answer)
	if err := st.Write([]statestore.Entry{entry}); err != nil {
		return fmt.Errorf("store the response to a request: %w", err)
	}
	st.scope.Changed()
	return nil
}

// Redriven reports whether m is a dead letter that was submitted again.
func Redriven(m *functions.Message) bool { return functions.Ext(m.Ext, functions.TagRedrive) != nil }

// encodeAnswer uses JSON, because responses are rare and people read them when debugging.
func encodeAnswer(answer router.Answer) []byte {
	b, err := json.Marshal(answer)
	if err != nil {
		panic(fmt.Sprintf("taskmanager: encode answer: %v", err))
	}
	return b
}

func decodeAnswer(b []byte) (router.Answer, error) {
	var answer router.Answer
	if err := json.Unmarshal(b, &answer); err != nil {
		return answer, fmt.Errorf("decode the stored response to a request: %w", err)
	}
	return answer, nil
}
