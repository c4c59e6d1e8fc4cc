// Package quota enforces a namespace's quota within one TaskManager.
//
// Each task charges its own Account without locking and settles it with the shared Tenant once per
// turn. A tenant in debt first pauses its ingresses, and after one second of debt also stops
// invocations and refuses requests. All times are Unix milliseconds supplied by the caller.
package quota

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// requestDebt is the debt, in milliseconds of allowance, at which requests are refused and
	// invocations stop. Ingresses pause earlier because records can wait in their log.
	requestDebt = 1000
	// recheckInterval is how often a throttled task checks for a higher quota or deleted state.
	recheckInterval = time.Second
	// throttledMillis is how long Usage reports a limit after it last throttled a task. It exceeds
	// recheckInterval so that continuous throttling is reported without gaps.
	throttledMillis = 2000
	// setBack distinguishes a clock that was set back from tasks that settle out of order.
	setBack = 1000
)

// Resource is a rate-limited resource.
type Resource int

// The rate-limited resources.
const (
	Fuel Resource = iota
	IngressBytes
	EgressBytes
	resources
)

// The limits on sizes follow the rates in arrays that cover all limits.
const (
	stateSize = resources + iota
	storedSize
	limits
	diskSize // not a quota
)

// limitNames are the names of the limits that users see.
var limitNames = [limits]string{"fuel per second", "ingress bytes per second", "egress bytes per second", "state bytes", wire.StorageLimit}

// amounts holds one amount per resource.
type amounts [resources]int64

// Tenant tracks the combined usage of one namespace's tasks. It outlives attempts, so a job cannot
// escape its debt by restarting. It is safe for concurrent use, and the zero value has no limits.
type Tenant struct {
	limited atomic.Bool // any limit is set

	// Copies of state and stateLimit as of the last settlement, to read without the lock.
	settledState, settledLimit atomic.Int64

	storage     atomic.Pointer[wire.Share] // may be nil
	uncommitted atomic.Int64               // growth that its Room does not reflect
	unsealed    atomic.Int64               // memory that counts as state, but is not in state

	subscriptions    atomic.Int64
	maxSubscriptions atomic.Int64 // 0 means unlimited

	mu         sync.Mutex // guards the fields below
	at         int64      // time up to which the buckets are filled
	buckets    [resources]bucket
	state      int64         // bytes of state in all tasks
	stateLimit int64         // 0 means unlimited
	throttled  [limits]int64 // when each limit last throttled a task
	second     int64         // the second that spent covers
	spent      amounts       // usage in the current second
	before     amounts       // usage in the previous second
}

// SetQuota sets this TaskManager's share of the namespace's quota.
func (n *Tenant) SetQuota(now int64, part *functions.Quota) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.advance(now)
	limited := part.State > 0
	rates := amounts{Fuel: part.Fuel, IngressBytes: part.In, EgressBytes: part.Out}
	for r, rate := range rates {
		n.buckets[r].setRate(rate)
		limited = limited || rate > 0
	}
	n.stateLimit = part.State
	n.settledLimit.Store(part.State)
	n.limited.Store(limited)
	n.maxSubscriptions.Store(part.Subscriptions)
}

// SetStorage sets this TaskManager's share of the storage quota, and of the room in it.
func (n *Tenant) SetStorage(share *wire.Share) { n.storage.Store(share) }

// LimitsStorage reports whether there is a storage quota.
func (n *Tenant) LimitsStorage() bool {
	share := n.storage.Load()
	return share != nil && share.Quota.Storage > 0
}

func (n *Tenant) throttle(limit Resource, now int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.throttled[limit] = now
}

// Subscribe counts one more subscription, or returns false if the limit is reached.
func (n *Tenant) Subscribe() bool {
	if open, limit := n.subscriptions.Add(1), n.maxSubscriptions.Load(); limit > 0 && open > limit {
		n.Unsubscribe()
		return false
	}
	return true
}

// Unsubscribe reverses a successful Subscribe.
func (n *Tenant) Unsubscribe() { n.subscriptions.Add(-1) }

// advance refills the buckets up to now. The caller holds mu.
func (n *Tenant) advance(now int64) {
	if now > n.at {
		for r := range n.buckets {
			n.buckets[r].refill(now - n.at)
		}
	}
	back := now < n.at-setBack
	if back {
		clear(n.throttled[:])
	}
	if now > n.at || back {
		n.at = now
	}
	if n.full() {
		n.throttled[stateSize] = now
	}
	switch second := n.at / 1000; second {
	case n.second:
	case n.second + 1:
		n.second, n.before, n.spent = second, n.spent, amounts{}
	default:
		n.second, n.before, n.spent = second, amounts{}, amounts{}
	}
}

// full reports whether the state exceeds its limit. The caller holds mu.
func (n *Tenant) full() bool { return n.stateLimit > 0 && n.state+n.unsealed.Load() > n.stateLimit }

// StateFull reports whether the state exceeds its limit.
func (n *Tenant) StateFull() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.full()
}

// delays says how long a task is throttled, in milliseconds.
type delays struct {
	ingress  int64 // until it may poll ingresses
	messages int64 // until it may invoke functions
	byRate   bool  // a rate limit, and not only the size of the state, pauses its ingresses
}

// settle records a task's usage and state growth, and returns how long the task must wait.
func (n *Tenant) settle(now int64, spent *amounts, grown int64) (s delays) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.state += grown
	n.settledState.Store(n.state)
	n.advance(now)
	for r, amount := range spent {
		n.spent[r] += amount
		b := &n.buckets[r]
		b.spend(amount)
		if wait := b.wait(0); wait > 0 {
			n.throttled[r] = now
			s.ingress, s.byRate = max(s.ingress, wait), true
		}
		s.messages = max(s.messages, b.wait(requestDebt))
	}
	if n.full() {
		s.ingress = max(s.ingress, recheckInterval.Milliseconds())
	}
	return s
}

// Exhausted returns the name of a rate limit that requires requests to be refused, or "".
func (n *Tenant) Exhausted(now int64) string {
	if !n.limited.Load() {
		return ""
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.advance(now)
	for r := range n.buckets {
		if n.buckets[r].wait(requestDebt) > 0 {
			return limitNames[r]
		}
	}
	return ""
}

// Usage returns the usage in the last full second, the state size and the limits in effect.
func (n *Tenant) Usage(now int64) wire.Usage {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.advance(now)
	u := wire.Usage{Quota: functions.Quota{State: n.state + n.unsealed.Load(), Fuel: n.before[Fuel], In: n.before[IngressBytes], Out: n.before[EgressBytes]}}
	u.Subscriptions = n.subscriptions.Load()
	for cause, at := range n.throttled {
		if at > 0 && now-at < throttledMillis {
			u.Held = append(u.Held, limitNames[cause])
		}
	}
	return u
}
