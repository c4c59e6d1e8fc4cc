package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/weir-run/weir/runtime/runtimetest"
)

// The topics of clerks: what they are told, what they have done, and what they could not do.
const (
	Orders  = "sim-orders"
	Journal = "sim-journal"
	Dead    = "dead"
)

const (
	// clerkType is the function that sets timers and fails, as its orders say.
	clerkType = "sim/clerk"
	// clerks is how many keys it has: few, so that orders meet at one, and several of them in a task.
	clerks = 4
	// backoff is the time between two attempts of a message: some epochs, and often a crash.
	backoff = time.Second
	// maxDelayMillis is about as long as the faults of a run last.
	maxDelayMillis = 3000
)

// What an order can say.
const (
	note   = "note"   // nothing but a line in the journal, which every order leaves
	poison = "poison" // fail, always
	stall  = "stall"  // fail until a time
	delay  = "delay"  // ring at a clerk, later
	fuse   = "fuse"   // poison a clerk, later
	arm    = "arm"    // ring here, later, under the one token that a clerk has
	disarm = "disarm" // take that back
	ring   = "ring"   // what comes of delay and arm; no input says it
)

// order is a message to a clerk.
type order struct {
	id     int // of the input that caused it, from 1
	verb   string
	to     string // the clerk at which it rings, or which is poisoned
	millis int64  // the delay; of stall and ring, the time at which they are due
}

func (o order) String() string { return fmt.Sprintf("%d %s %s %d", o.id, o.verb, o.to, o.millis) }

func parseOrder(text string) (o order, err error) {
	_, err = fmt.Sscan(text, &o.id, &o.verb, &o.to, &o.millis)
	return o, err
}

// later is the delayed message of an order that is carried out at a time.
func (o order) later(now int64) order {
	if o.verb == fuse {
		return order{o.id, poison, o.to, 0}
	}
	return order{o.id, ring, o.to, now + o.millis}
}

var errOrdered = errors.New("fails as ordered")

// clerk counts its orders and writes each into the journal, with the count and the time. It does so before it fails, too.
func (w *world) clerk(c *runtimetest.Call) error {
	o, err := parseOrder(string(c.Value))
	if err != nil {
		return err
	}
	w.noteRun(o.id, c.Now)
	n := c.Int(count) + 1
	c.SetInt(count, n)
	c.Put(Journal, c.Key, fmt.Appendf(nil, "%d %d %s", n, c.Now, o))
	switch o.verb {
	case delay, fuse:
		c.SendLater(clerkType, o.to, []byte(o.later(c.Now).String()), o.millis, "")
	case arm:
		c.SendLater(clerkType, o.to, []byte(o.later(c.Now).String()), o.millis, arm)
	case disarm:
		c.Cancel(arm)
	}
	if o.verb == poison || o.verb == stall && c.Now < o.millis {
		return errOrdered
	}
	return nil
}

func clerkKey(n int) string { return fmt.Sprint("k", n) }

// isClerk tells the key of a clerk from those of sources and counters.
func isClerk(key []byte) bool { return key[0] == 'k' }

func (p *plan) prepareOrders(r *rand.Rand) {
	p.attempts = 2 + r.IntN(2)
	p.atMost("inputs", maxInputs/2)
}

func (w *world) clerkFunctions() runtimetest.Module {
	return runtimetest.Module{{Type: clerkType, States: []string{"count"}, Run: w.clerk}}
}

// produceOrder writes the next order.
func (w *world) produceOrder() {
	verbs := []string{note, poison, stall, delay, fuse, arm, arm, disarm}
	key := clerkKey(w.random.IntN(clerks))
	o := order{verb: verbs[w.random.IntN(len(verbs))], to: key, millis: 1 + w.random.Int64N(maxDelayMillis)>>w.random.IntN(8)}
	switch o.verb {
	case stall:
		o.millis += time.Now().UnixMilli()
	case delay, fuse:
		o.to = clerkKey(w.random.IntN(clerks))
	}
	w.give(key, o)
}

// give writes an order for a clerk.
func (w *world) give(key string, o order) {
	o.id = len(w.orders) + 1
	w.orders = append(w.orders, Record{key, o.String()})
	w.scheduler.note("order for %s: %s", key, o)
	w.produce(Orders, key, o.String())
}

// poisonOne makes one clerk fail, and checks that the others do not wait for its retry. Without
// faults, time passes only if nothing else can happen. It compares the times of the invocations,
// because a delayed checkpoint can publish their output together with the dead letter. A restart
// meanwhile proves nothing.
func (w *world) poisonOne() {
	attempts, lines := w.custody.attempts(), w.count(Journal)+clerks-1
	w.give(clerkKey(0), order{verb: poison, to: clerkKey(0)})
	poisoned := len(w.orders)
	for n := 1; n < clerks; n++ {
		w.give(clerkKey(n), order{verb: note, to: clerkKey(n)})
	}
	if !w.until(func() bool { return w.count(Journal) >= lines }) || w.custody.attempts() != attempts {
		return
	}
	if waited := w.longestWaitAfter(poisoned); waited >= backoff/2 {
		w.violate("poison", "another key waited %v for a message that fails", waited)
	}
}

func (w *world) noteRun(id int, now int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.firstRun[id] == 0 {
		w.firstRun[id] = now
	}
}

// longestWaitAfter returns the time from an order's first invocation until all later orders had run.
func (w *world) longestWaitAfter(id int) (longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for later := id + 1; later <= len(w.orders) && w.firstRun[id] != 0; later++ {
		longest = max(longest, time.Duration(w.firstRun[later]-w.firstRun[id])*time.Millisecond)
	}
	return longest
}
