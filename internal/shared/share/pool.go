package share

import (
	"context"
	"slices"
	"sync"

	"github.com/weir-run/weir/functions"
)

// Holder is the owner of an item in a Pool. User may be functions.NoUser.
type Holder struct {
	Namespace string
	User      functions.User
}

// Pool limits the number and size of items in progress, such as requests. It is safe for concurrent
// use.
//
// A namespace may hold the limit, less half of what the other namespaces hold. So one that is alone has
// the whole limit, a second has at least half of it, and together they stay within twice the limit.
//
// Within a namespace, the reserve for end users is only as large as what they hold, so without them
// the limits are exact.
type Pool struct {
	limit amount

	mu          sync.Mutex // guards the fields below; no other lock is taken under it
	weight      amount     // sum over all namespaces
	byNamespace map[string]holdings
	byUser      map[Holder]amount
	waiters     []*waiter // oldest first; none of them fits
}

type amount struct{ items, bytes int64 }

func (a amount) plus(b amount) amount  { return amount{a.items + b.items, a.bytes + b.bytes} }
func (a amount) minus(b amount) amount { return amount{a.items - b.items, a.bytes - b.bytes} }

// holdings are the items of one namespace.
type holdings struct {
	total amount
	users amount // the part of total that end users hold
}

// weight returns the amount that other namespaces see. It leaves out the end users' reserve.
func (h holdings) weight() amount {
	return h.total.minus(amount{min(h.users.items, h.total.items/2), min(h.users.bytes, h.total.bytes/2)})
}

type waiter struct {
	holder   Holder
	acquired chan struct{}
}

// NewPool returns an empty pool with the given limits.
func NewPool(maxItems, maxBytes int) *Pool {
	return &Pool{limit: amount{int64(maxItems), int64(maxBytes)}, byNamespace: map[string]holdings{}, byUser: map[Holder]amount{}}
}

// Acquire reserves room for an item, and reports whether it fits.
func (p *Pool) Acquire(h Holder, size int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.acquire(h, size)
}

func (p *Pool) acquire(h Holder, size int) bool {
	item, held, user := amount{1, int64(size)}, p.byNamespace[h.Namespace], p.byUser[h]
	total, others := held.total.plus(item), p.weight.minus(held.weight())
	if !fits(total.items, held.users.items, user.items, others.items, p.limit.items) ||
		!fits(total.bytes, held.users.bytes, user.bytes, others.bytes, p.limit.bytes) {
		return false
	}
	p.add(h, item)
	return true
}

// fits reports whether a namespace may hold total, given what its end users, the requesting user and
// the other namespaces hold.
func fits(total, users, user, others, limit int64) bool {
	share := limit - others/2
	return total <= share || total <= share+min(users, share) && !Exceeded(user, limit)
}

// Wait waits until it has acquired an item of size 0, or ctx ends.
func (p *Pool) Wait(ctx context.Context, h Holder) error {
	p.mu.Lock()
	if p.acquire(h, 0) {
		p.mu.Unlock()
		return nil
	}
	w := &waiter{h, make(chan struct{})}
	p.waiters = append(p.waiters, w)
	p.mu.Unlock()
	select {
	case <-w.acquired:
		return nil
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.waiters, w); i >= 0 {
		p.waiters = slices.Delete(p.waiters, i, i+1)
	} else {
		p.release(h, 0)
	}
	return ctx.Err()
}

// Release undoes a successful Acquire or Wait.
func (p *Pool) Release(h Holder, size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.release(h, size)
}

func (p *Pool) release(h Holder, size int) {
	p.add(h, amount{-1, -int64(size)})
	p.waiters = slices.DeleteFunc(p.waiters, func(w *waiter) bool {
		acquired := p.acquire(w.holder, 0)
		if acquired {
			close(w.acquired)
		}
		return acquired
	})
}

func (p *Pool) add(h Holder, change amount) {
	before := p.byNamespace[h.Namespace]
	held := holdings{before.total.plus(change), before.users}
	if h.User != functions.NoUser {
		held.users = held.users.plus(change)
		store(p.byUser, h, p.byUser[h].plus(change))
	}
	p.weight = p.weight.minus(before.weight()).plus(held.weight())
	store(p.byNamespace, h.Namespace, held)
}

// store sets a map entry, or deletes it if the value is zero.
func store[K, V comparable](m map[K]V, key K, value V) {
	var zero V
	if value == zero {
		delete(m, key)
	} else {
		m[key] = value
	}
}
