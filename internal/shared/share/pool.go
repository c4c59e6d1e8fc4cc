package share

import (
	"sync"

	"github.com/weir-run/weir/functions"
)

// Pool limits the number and size of items in progress, such as requests. Its reserve is only as
// large as what end users hold, so without them the limits are exact. It is safe for concurrent use.
type Pool struct {
	limit amount

	mu     sync.Mutex // guards the fields below; no other lock is taken under it
	total  amount
	users  amount // the part of total that end users hold
	byUser map[functions.User]amount
}

type amount struct{ items, bytes int64 }

func (a amount) plus(b amount) amount { return amount{a.items + b.items, a.bytes + b.bytes} }

// NewPool returns an empty pool with the given limits.
func NewPool(maxItems, maxBytes int) *Pool {
	return &Pool{limit: amount{int64(maxItems), int64(maxBytes)}, byUser: map[functions.User]amount{}}
}

// Acquire reserves room for an item of a user, who may be functions.NoUser. It reports whether the
// item fits.
func (p *Pool) Acquire(user functions.User, size int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	item := amount{1, int64(size)}
	total, own := p.total.plus(item), p.byUser[user]
	if !fits(total.items, p.users.items, own.items, p.limit.items) || !fits(total.bytes, p.users.bytes, own.bytes, p.limit.bytes) {
		return false
	}
	p.add(user, item)
	return true
}

func fits(total, users, own, limit int64) bool {
	return total <= limit || total <= limit+min(users, limit) && !Exceeded(own, limit)
}

// Release undoes a successful Acquire.
func (p *Pool) Release(user functions.User, size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.add(user, amount{-1, -int64(size)})
}

func (p *Pool) add(user functions.User, change amount) {
	p.total = p.total.plus(change)
	if user == functions.NoUser {
		return
	}
	p.users = p.users.plus(change)
	p.byUser[user] = p.byUser[user].plus(change)
	if p.byUser[user].items == 0 {
		delete(p.byUser, user)
	}
}
