// Package model predicts every result of the soak test's application from its input, and checks
// the results that Weir produces. It imports nothing from Weir or from the application.
package model

import (
	"fmt"
	"maps"
	"math"
	"sync"
	"time"
)

// The kinds of results.
const (
	Ledger      = "ledger"
	Row         = "table row"
	ScoreCall   = "score call"
	Score       = "score"
	ChargeCall  = "charge call"
	Order       = "order"
	OrderResult = "workflow result"
	Session     = "session window"
	Tumbling    = "tumbling window"
	Sliding     = "sliding window"
	SnapshotRow = "snapshot row"
	RowChange   = "row change"
	CartUpdate  = "cart update"
	CartQuery   = "cart query"
	CartRecord  = "cart record"
	CartResult  = "cart result"

	StatementLine = "statement line"
	Reservation   = "reservation"
)

// Payment is an input record.
type Payment struct {
	Account, Merchant string
	Seq               int64 // counts the account's payments from 1
	Cents             int64
	At                int64 // event time in Unix milliseconds
	Order             bool  // starts a workflow
}

// Result is an effect that must occur exactly once.
type Result struct {
	Kind, ID, Value string
	// Nonce is drawn by the invocation that processes a payment. Two nonces for one payment show
	// that an effect was visible although its invocation did not commit.
	Nonce string

	Deployment string // of a ledger record, as RELEASE/STAMP
	Fee        int64  // of a ledger record
}

type resultID struct{ kind, id string }

type expectation struct {
	value   string
	since   time.Time
	payment *entry // nil if the result has no nonce
}

// entry is a payment with what is known about its processing.
type entry struct {
	Payment
	sent       time.Time
	balance    int64
	nonce      string
	deployment int // index of the earliest deployment that may process it
}

// Model is safe for concurrent use.
type Model struct {
	mu        sync.Mutex
	accounts  map[string][]*entry
	merchants map[string]int64
	pending   map[resultID]expectation
	totals    map[string]int
	calls     map[string]Result // by idempotency key
	views     map[viewID]int64  // the last count seen
	ledger    ledger
	windows   windows
	items     items
	carts     carts
	profiles  map[string]*profile

	unlisted   []Payment            // those without a statement line yet
	statements map[string]statement // by merchant
}

// New returns a model without input.
func New() *Model {
	return &Model{
		accounts: map[string][]*entry{}, merchants: map[string]int64{}, pending: map[resultID]expectation{},
		totals: map[string]int{}, calls: map[string]Result{}, views: map[viewID]int64{},
		ledger: ledger{positions: map[string]position{}}, statements: map[string]statement{},
		items: items{rows: map[string]*item{}, behind: map[string]*item{}}, profiles: map[string]*profile{},
	}
}

// Add records a payment. Call it before Weir can read the payment.
func (m *Model) Add(p Payment) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := &entry{Payment: p, sent: time.Now(), balance: p.Cents, deployment: m.ledger.confirmed}
	if earlier := m.accounts[p.Account]; len(earlier) > 0 {
		e.balance += earlier[len(earlier)-1].balance
	}
	m.accounts[p.Account] = append(m.accounts[p.Account], e)
	m.totals["payment"]++
	id := fmt.Sprintf("%s-%d", p.Account, p.Seq)
	m.expect(Ledger, id, fmt.Sprint(p.Seq, e.balance), e)
	m.expect(Row, id, fmt.Sprint(p.Cents), e)
	if p.Order {
		m.expectOrder(id, e)
	}
	m.windows.add(p)
	m.expectWindows(p.At - MaxDisorder)
	m.unlisted = append(m.unlisted, p)
	m.expectLines(p.At - MaxDisorder)
}

// EndInput expects all results that wait for the watermark.
func (m *Model) EndInput() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expectWindows(math.MaxInt64)
	m.expectLines(math.MaxInt64)
}

// Reserve expects the outcome of a reservation.
func (m *Model) Reserve(key, outcome string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expect(Reservation, key, outcome, nil)
}

func (m *Model) expect(kind, id, value string, payment *entry) {
	m.pending[resultID{kind, id}] = expectation{value, time.Now(), payment}
}

// Observe checks a result.
func (m *Model) Observe(r Result) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.observe(r)
}

func (m *Model) observe(r Result) error {
	if r.Kind == SnapshotRow || r.Kind == RowChange {
		m.totals[r.Kind]++
		return m.items.check(r)
	}
	id := resultID{r.Kind, r.ID}
	want, ok := m.pending[id]
	if !ok {
		return fmt.Errorf("duplicated or unexpected result: %+v", r)
	}
	if r.Value != want.value {
		return fmt.Errorf("wrong result: %s %s is %q, want %q", r.Kind, r.ID, r.Value, want.value)
	}
	if want.payment != nil {
		if err := want.payment.checkNonce(r.Kind, r.Nonce); err != nil {
			return err
		}
	}
	delete(m.pending, id)
	m.totals[r.Kind]++
	if r.Kind == Ledger {
		return m.ledger.check(r, want.payment)
	}
	return nil
}

func (e *entry) checkNonce(source, nonce string) error {
	if nonce == "" || e.nonce != "" && e.nonce != nonce {
		return fmt.Errorf("uncommitted result: %s has nonce %q for payment %s-%d, but an earlier result had %q",
			source, nonce, e.Account, e.Seq, e.nonce)
	}
	e.nonce = nonce
	return nil
}

// Missing returns an error if a result that was due at the given time has not been observed.
func (m *Model) Missing(due time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	counts, oldest, oldestSince := map[string]int{}, resultID{}, due
	note := func(id resultID, since time.Time) {
		if !since.After(due) {
			counts[id.kind]++
		}
		if !since.After(oldestSince) {
			oldest, oldestSince = id, since
		}
	}
	for id, want := range m.pending {
		note(id, want.since)
	}
	for id, row := range m.items.behind {
		note(resultID{RowChange, id}, row.versions[row.seen].written)
	}
	for id, seen := range m.views {
		if unseen := m.accounts[id.account][seen:]; len(unseen) > 0 {
			note(resultID{id.viewer, id.account}, unseen[0].sent)
		}
	}
	if len(counts) == 0 {
		return nil
	}
	return fmt.Errorf("missing results: %v; the oldest is %s %s, due since %s", counts, oldest.kind, oldest.id, oldestSince.Format(time.TimeOnly))
}

// Totals returns the number of payments, and of checked results by kind.
func (m *Model) Totals() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.totals)
}
