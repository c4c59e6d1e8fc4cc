package keyed

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/statestore"
)

const (
	// ConnectionTTL is how long a client may still be waiting for a held response.
	ConnectionTTL = 2 * time.Minute
	// holdTTL is how long a held request with an Idempotency-Key can be completed.
	holdTTL = 30 * 24 * time.Hour
	// MaxWaiters limits the requests that wait for one token.
	MaxWaiters = 256
)

// Waiter is a request whose response a function holds.
//
// A token's waiters are one JSON entry among the stored responses. Each waiter's Idempotency-Key has
// a placeholder response that names the token, so a retry waits too instead of running again.
type Waiter struct {
	Idempotency string `json:"idempotency,omitempty"`
	Correlation uint64 `json:"correlation,omitempty"` // matches no client after a restart
	Expires     int64  `json:"expires"`
}

// holdEntry locates a token's waiters. No Idempotency-Key starts with a zero byte.
func (st *Store) holdEntry(m *functions.Message, token []byte) statestore.Entry {
	return st.answerEntry(m, append([]byte{0}, token...))
}

// Waiters returns the requests that wait for a token at the address of m.
func (st *Store) Waiters(m *functions.Message, token []byte) ([]Waiter, error) {
	entries := []statestore.Entry{st.holdEntry(m, token)}
	if err := st.Read(st.scope.Now, entries); err != nil || !entries[0].Present {
		return nil, err
	}
	var waiters []Waiter
	if err := json.Unmarshal(entries[0].Value, &waiters); err != nil {
		return nil, fmt.Errorf("decode held requests: %w", err)
	}
	return slices.DeleteFunc(waiters, func(w Waiter) bool { return w.Expires <= st.scope.Now }), nil
}

// Hold makes the request m wait for a token. If key is not nil, the response will be stored under
// it. Hold returns false if the token already has MaxWaiters.
func (st *Store) Hold(m *functions.Message, token, key []byte) (bool, error) {
	waiters, err := st.Waiters(m, token)
	if err != nil || len(waiters) >= MaxWaiters {
		return false, err
	}
	waiter := Waiter{Expires: st.scope.Now + ConnectionTTL.Milliseconds()}
	if c := functions.Ext(m.Ext, functions.TagCorrelation); len(c) == 8 {
		waiter.Correlation = binary.LittleEndian.Uint64(c)
	}
	var writes []statestore.Entry
	if key != nil {
		waiter.Idempotency, waiter.Expires = string(key), st.scope.Now+holdTTL.Milliseconds()
		placeholder := st.answerEntry(m, key)
		placeholder.Present, placeholder.Expires = true, waiter.Expires
		placeholder.Value = encodeAnswer(router.Answer{Status: http.StatusAccepted, Held: token})
		writes = append(writes, placeholder)
	}
	waiters = append(waiters, waiter)
	entry := st.holdEntry(m, token)
	if entry.Value, err = json.Marshal(waiters); err != nil {
		return false, fmt.Errorf("encode held requests: %w", err)
	}
	entry.Present = true
	for _, w := range waiters {
		entry.Expires = max(entry.Expires, w.Expires)
	}
	st.scope.Changed()
	return true, st.Write(append(writes, entry))
}

// Complete removes and returns a token's waiters, and stores the response for their retries.
func (st *Store) Complete(m *functions.Message, token []byte, answer router.Answer) ([]Waiter, error) {
	waiters, err := st.Waiters(m, token)
	if len(waiters) == 0 {
		return nil, err
	}
	writes, encoded := []statestore.Entry{st.holdEntry(m, token)}, encodeAnswer(answer)
	for _, w := range waiters {
		if w.Idempotency != "" {
			entry := st.answerEntry(m, []byte(w.Idempotency))
			entry.Present, entry.Value, entry.Expires = true, encoded, st.scope.Now+idempotencyTTL.Milliseconds()
			writes = append(writes, entry)
		}
	}
	st.scope.Changed()
	return waiters, st.Write(writes)
}
