package sim

import (
	"errors"
	"fmt"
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
func clerk(c *runtimetest.Call) error {
	o, err := parseOrder(string(c.Value))
	if err != nil {
		return err
	}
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

// poisonOne has one clerk fail, and gives all others an order behind that. Without faults time passes only when nothing else can happen:
// so theirs are done before the next attempt, unless they wait for it. A job that starts again meanwhile does not wait, and proves nothing.
func (w *world) poisonOne() {
	if w.options.RemoteStorage { // the request budget can delay their output for longer than the backoff
		return
	}
	attempts, buried := w.custody.attempts(), w.count(Dead)
	lines := w.count(Journal) + clerks - 1
	w.give(clerkKey(0), order{verb: poison, to: clerkKey(0)})
	for n := 1; n < clerks; n++ {
		w.give(clerkKey(n), order{verb: note, to: clerkKey(n)})
	}
	if w.until(func() bool { return w.count(Journal) >= lines }) && w.count(Dead) > buried && w.custody.attempts() == attempts {
		w.violate("poison", "other keys have waited until a message that fails was a dead letter")
	}
}
