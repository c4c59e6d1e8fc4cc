package sim

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/router"
)

const (
	bankID      = "bank"
	bankTimeout = time.Second
)

// bank is a payment provider, and the model of "no payment repeats unless an operator chose that, or
// the plan said that it can".
type bank struct {
	mu        sync.Mutex        // guards what follows
	firstUse  map[string]keyUse // by idempotency key
	charged   map[string]bool   // by order
	paidByJob map[string]bool   // without an operator, whose payment can overtake that of a replaced process
	sends     map[string]int    // by idempotency key, the value of rewinds when an operator last sent it
	mayRepeat map[string]bool   // orders that a plan has warned of
	rewinds   int               // undos and restored backups that have been committed
	warned    bool              // a plan has said that the next rewind can repeat calls
}

type keyUse struct {
	at      time.Time
	rewinds int
}

func newBank() *bank {
	return &bank{firstUse: map[string]keyUse{}, charged: map[string]bool{}, paidByJob: map[string]bool{}, sends: map[string]int{}, mayRepeat: map[string]bool{}}
}

// callBank takes a payment. An order can ask for a slow repetition, which arrives just before its timeout.
func (p *process) callBank(ctx context.Context, r *router.ServiceRequest) (router.ServiceResponse, error) {
	var o purchase
	if err := json.Unmarshal(r.Body, &o); err != nil {
		return router.ServiceResponse{}, err
	}
	w := p.world
	ctx, cancel := context.WithTimeout(ctx, r.Timeout()-time.Duration(o.ID)) // no two timeouts coincide
	defer cancel()
	if o.Slow && w.bank.usedBeforeRewind(r.IdempotencyKey) {
		select {
		case <-time.After(r.Timeout() * 3 / 4):
		case <-ctx.Done():
		}
	}
	said := p.roundTrip(ctx, "bank/"+o.key())
	switch {
	case said == died || ctx.Err() != nil:
		return router.ServiceResponse{}, errConnection
	case said == refuse:
		return router.ServiceResponse{Status: http.StatusServiceUnavailable}, nil
	}
	if r.Path != "/"+reserved { // a reservation takes no money
		w.charge(o, r.IdempotencyKey, p.replaced())
	}
	if said == doubt {
		return router.ServiceResponse{}, errConnection
	}
	return router.ServiceResponse{Status: http.StatusOK}, nil
}

func (b *bank) usedBeforeRewind(key string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	use, known := b.firstUse[key]
	return known && use.rewinds < b.rewinds
}

// charge takes the money for an order, unless the bank remembers the key.
//
// Weir cannot stop a replaced process, so the bank forgets no key for one. An older job consults
// remembersKeys only for calls that a rewind repeats, until its report is acknowledged. So for such a
// job, the bank forgets a key only after a rewind, and only without long outages.
func (w *world) charge(o purchase, key string, replaced bool) {
	b := w.bank
	b.mu.Lock()
	defer b.mu.Unlock()
	use, known := b.firstUse[key]
	older := !rules.RetriesRespectKeyMemory.In(&functions.Job{Compatibility: w.plan.compatibility})
	if known && (replaced || older && (use.rewinds == b.rewinds || w.plan.has("outages")) || time.Since(use.at) < w.plan.remembersKeys) {
		if use.rewinds < b.rewinds {
			w.reach("repeated key recognized")
		}
		return
	}
	b.firstUse[key] = keyUse{time.Now(), b.rewinds}
	b.charged[o.key()] = true
	sentAt, sent := b.sends[key]
	switch {
	case sent && (sentAt == b.rewinds || !known):
		w.reach("payment sent by an operator")
	case !known && !b.paidByJob[o.key()]:
		b.paidByJob[o.key()] = true
	case b.mayRepeat[o.key()]:
		w.reach("payment repeated as planned")
	default:
		w.violate("payments", "%s is paid again with key %s (forgotten: %v), although no operator sent it and no plan warned of it", o.key(), key, known)
	}
}

func (b *bank) hasCharged(order string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.charged[order]
}

func (b *bank) noteSend(key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sends[key] = b.rewinds
}

func (b *bank) noteWarning() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.warned = true
}

// noteRewind notes that the shop has returned to an earlier state after so many orders.
func (b *bank) noteRewind(orders int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rewinds++
	for id := 1; b.warned && id <= orders; id++ {
		b.mayRepeat[purchase{ID: id}.key()] = true
	}
}

// noteRevert notes that the last undo has failed to start, so that the shop continues as after a crash.
func (b *bank) noteRevert() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rewinds--
}

func (b *bank) mayHaveRepeated(order string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mayRepeat[order]
}
