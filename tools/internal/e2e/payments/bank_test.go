//go:build payments

package payments

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

// cards are the behaviors of the bank. Repeated entries are more likely.
var cards = []string{"ok", "ok", "ok", "busy", "busy", "slow", "overloaded", "stuck", "flaky", "dropped", "declined", "taken", "down"}

// workTimes are the times for which a charge is in progress. Weir's timeout is 500 ms, and its
// attempts end after about 1.3 s.
var workTimes = map[string]time.Duration{
	"busy": 200 * time.Millisecond, "slow": 700 * time.Millisecond, "overloaded": 900 * time.Millisecond, "stuck": 2 * time.Second,
}

// charge is a payment that the bank has made.
type charge struct {
	key, body, receipt string
	at, done           time.Time
}

// bank treats Idempotency-Key as Stripe does: 409 while a key is in progress, the stored response
// afterwards, and 400 for a changed body.
type bank struct {
	paths *tally

	mu       sync.Mutex
	attempts map[string]int       // by key
	byKey    map[string]charge    // by key
	charges  map[string][]charge  // by account
	asked    map[string]time.Time // the first request for each account
	open     int                  // requests that wait for their charge
}

func newBank(paths *tally) *bank {
	return &bank{
		paths: paths, attempts: map[string]int{}, byKey: map[string]charge{}, charges: map[string][]charge{}, asked: map[string]time.Time{},
	}
}

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var payment struct{ Account, Card string }
	body, err := io.ReadAll(r.Body)
	if err != nil || json.Unmarshal(body, &payment) != nil { // a crash has cut the request
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	status, c, isNew := b.decide(r.Header.Get("Idempotency-Key"), string(body), payment.Account, payment.Card)
	if isNew {
		select {
		case <-time.After(time.Until(c.done)):
		case <-r.Context().Done():
			b.paths.add("bank: the client left during a charge")
		}
		b.mu.Lock()
		b.open--
		b.mu.Unlock()
		if payment.Card == "dropped" {
			panic(http.ErrAbortHandler)
		}
	}
	w.WriteHeader(status)
	fmt.Fprint(w, c.receipt)
}

func (b *bank) decide(key, body, account, card string) (status int, c charge, isNew bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if b.asked[account].IsZero() {
		b.asked[account] = now
	}
	b.attempts[key]++
	earlier, known := b.byKey[key]
	switch {
	case card == "declined":
		return http.StatusPaymentRequired, c, false
	case card == "taken":
		return http.StatusConflict, c, false
	case card == "down", card == "flaky" && b.attempts[key] == 1:
		return http.StatusServiceUnavailable, c, false
	case card == "overloaded" && b.attempts[key] == 2:
		b.paths.add("bank: 429 after a charge")
		return http.StatusTooManyRequests, c, false
	case known && earlier.body != body:
		return http.StatusBadRequest, c, false
	case known && now.Before(earlier.done):
		b.paths.add("bank: 409 during a charge")
		return http.StatusConflict, c, false
	case known:
		b.paths.add("bank: stored response")
		return http.StatusCreated, earlier, false
	}
	c = charge{key, body, fmt.Sprint("#", len(b.byKey)), now, now.Add(workTimes[card])}
	b.byKey[key], b.charges[account] = c, append(b.charges[account], c)
	b.open++
	return http.StatusCreated, c, true
}

func (b *bank) knows(account string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.asked[account].IsZero()
}

func (b *bank) isCharging() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.open > 0
}

// tally counts the faults and paths that have occurred.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
}

func (t *tally) add(path string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[path]++
}
