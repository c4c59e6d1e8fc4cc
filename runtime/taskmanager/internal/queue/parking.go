package queue

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
)

// parking holds the addresses whose first message failed and awaits a retry, with all later
// messages for them. This preserves the order per address without blocking other addresses. Times
// are monotonic milliseconds.
type parking struct {
	blocked map[string]*blockedAddress
	order   []*blockedAddress // in order of failure, so that simulation runs are reproducible
	due     int64             // earliest retry; 0 if there is none
	next    int64             // earliest time of the next scan
	bytes   int               // size of all messages, plus blockedBytes per address
	holder  Holder            // may be nil

	postponed atomic.Int64 // size of the messages of the addresses that wait for room
}

// blockedBytes is the overhead of a parked address. It matters if many addresses hold one short
// message each.
const blockedBytes = 256

// ParkedLimit is the size of parked messages at which a task applies backpressure, so that a
// failing hot key cannot fill the memory and every snapshot.
const ParkedLimit = 32 << 20

type blockedAddress struct {
	name  string
	due   int64
	queue mailbox

	count     int
	blocks    origins
	postponed bool
}

// origins is a set of the sources of an address's messages. Each source always keeps its order.
type origins uint8

const (
	fromClients origins = 1 << iota
	fromItself
	fromOthers
	fromAll = fromClients | fromItself | fromOthers
)

func originOf(m *functions.Message) origins {
	switch {
	case m.Kind == functions.KindRequest && functions.Ext(m.Ext, tags.Replayed) != nil:
		return fromItself | fromOthers
	case m.Kind == functions.KindRequest:
		return fromClients
	case m.Kind == functions.KindSend && m.Sender == m.Target && string(m.SenderKey) == string(m.Key):
		return fromItself
	}
	return fromOthers
}

func addressKey(b []byte, m *functions.Message) []byte {
	b = append(b, byte(m.Target), byte(m.Target>>8))
	return append(b, m.Key...)
}

// ParkedBytes returns the memory that parked messages occupy.
func (q *Queue) ParkedBytes() int { return q.parked.bytes }

// Parked returns the encoded messages that are parked for an address.
func (q *Queue) Parked(function uint16, key []byte) [][]byte {
	address := q.parked.blocked[string(addressKey(nil, &functions.Message{Target: function, Key: key}))]
	if address == nil {
		if h := q.parked.holder; h != nil {
			return [][]byte{h.Held(function, key)}
		}
		return nil
	}
	return address.queue.chunks
}

// capture returns the parked messages in order.
func (r *parking) capture() []Part {
	var captured []Part
	if r.holder != nil {
		captured = r.holder.Capture()
	}
	for _, address := range r.order {
		captured = AppendRuns(captured, address.queue.chunks)
	}
	return captured
}

// ParkIfBlocked parks m if it must wait behind a parked message, or drops it if it is a cancelled
// timer. It reports whether it did either.
func (q *Queue) ParkIfBlocked(m *functions.Message) bool {
	if q.HasTimers() && q.timers.isCancelled(m) {
		return true
	}
	if len(q.parked.blocked) == 0 {
		return false
	}
	address := q.parked.find(m)
	if address == nil || address.blocks&originOf(m) == 0 {
		return false
	}
	q.parkAt(address, m)
	return true
}

// Park parks a failed message and blocks its address until due.
func (q *Queue) Park(m *functions.Message, due int64) {
	address := q.parked.block(m, due)
	q.parked.endPostponement(address)
	q.parkAt(address, m)
}

// Postpone parks a message that has no room for its effects, until due or Resume. Messages of other
// origins overtake it, because they may delete the address's data. If ordered is set, only requests do.
func (q *Queue) Postpone(m *functions.Message, due int64, ordered bool) {
	address := q.parked.block(m, due)
	address.postponed = address.postponed || address.count == 0
	if ordered {
		address.blocks |= fromItself | fromOthers
	}
	q.parkAt(address, m)
}

// Postponing reports whether a message waits for room. Any goroutine may call it.
func (q *Queue) Postponing() bool { return q.PostponedBytes() > 0 }

// PostponedBytes returns the size of the messages that wait for room.
func (q *Queue) PostponedBytes() int { return int(q.parked.postponed.Load()) }

// Reconsider makes the postponed messages for the address of m due, if they fit in a batch. A batch
// needs room only for their sum, so a deletion can carry the appends before it.
func (q *Queue) Reconsider(m *functions.Message) {
	if a := q.parked.find(m); a != nil && a.postponed && a.count <= batch.MaxMessages && a.queue.bytes <= batch.MaxBytes {
		a.due, q.parked.due = atOnce, atOnce
	}
}

// Resume makes all postponed messages due.
func (q *Queue) Resume() {
	for _, address := range q.parked.order {
		if address.postponed {
			address.due, q.parked.due = atOnce, atOnce
			q.parked.endPostponement(address)
		}
	}
}

// atOnce is before any time, and is not 0.
const atOnce = -1

func (r *parking) endPostponement(address *blockedAddress) {
	if address.postponed {
		r.postponed.Add(-int64(address.queue.bytes))
	}
	address.postponed, address.blocks = false, fromAll
}

func (r *parking) find(m *functions.Message) *blockedAddress {
	var buffer [128]byte
	return r.blocked[string(addressKey(buffer[:0], m))]
}

func (r *parking) block(m *functions.Message, due int64) *blockedAddress {
	if r.blocked == nil {
		r.blocked = map[string]*blockedAddress{}
	}
	address := r.find(m)
	if address == nil {
		address = &blockedAddress{name: string(addressKey(nil, m)), queue: mailbox{tight: true}}
		r.blocked[address.name], r.order, r.bytes = address, append(r.order, address), r.bytes+blockedBytes
	}
	address.due = due
	if r.due == 0 || due < r.due {
		r.due = due
	}
	return address
}

func (q *Queue) parkAt(address *blockedAddress, message *functions.Message) {
	m := q.timers.tagged(*message)
	if q.Stamps {
		m.Ext = inputlog.WithSent(m.Ext, inputlog.Detained)
	}
	address.queue.Append(&m)
	address.count++
	address.blocks |= originOf(&m)
	q.parked.bytes += m.Size()
	if address.postponed {
		q.parked.postponed.Add(int64(m.Size()))
	}
}

// Wait shortens an idle task's sleep so that it wakes for the next retry.
func (q *Queue) Wait(now int64, otherwise time.Duration) time.Duration {
	r := &q.parked
	if r.due == 0 {
		return otherwise
	}
	return min(max(time.Duration(max(r.due, r.next)-now)*time.Millisecond, 0), otherwise)
}

// scansPerMilli limits how many parked addresses are scanned per millisecond. At 50 ns each, scans
// take 5% of the time, and 100,000 addresses are retried up to 0.1 s late.
const scansPerMilli = 1000

// Released returns the size of the released messages that have not run yet.
func (q *Queue) Released() int { return max(q.releasedEnd-q.position, 0) }

// Release moves the messages of all addresses that are due to the front of the mailbox, and reports
// whether it did.
//
// Before the next release, an equal amount of other messages must run, up to IngressLimit.
// Otherwise functions that take longer to fail than their backoff would starve the mailbox.
func (q *Queue) Release(now int64) bool {
	r := &q.parked
	if r.due == 0 || max(r.due, r.next) > now || q.Released() > 0 || q.position < q.nextRelease && q.Ready() > 0 {
		return false
	}
	r.due = 0
	var first [][]byte
	r.order = slices.DeleteFunc(r.order, func(address *blockedAddress) bool {
		if address.due > now {
			if r.due == 0 || address.due < r.due {
				r.due = address.due
			}
			return false
		}
		delete(r.blocked, address.name)
		r.endPostponement(address)
		r.bytes -= address.queue.bytes + blockedBytes
		first = append(first, address.queue.chunks...)
		return true
	})
	r.next = now + int64(len(r.blocked)/scansPerMilli)
	q.releasedEnd, q.releases = q.position, q.releases+1
	q.prepend(first)
	q.expediter.end = q.position // the released messages may be a backlog
	q.nextRelease = q.releasedEnd + min(q.Released(), IngressLimit)
	return true
}
