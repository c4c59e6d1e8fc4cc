// Package capture records the invocations of watched addresses for the key timeline, and holds them
// until their epoch commits. Without a watch, it costs one atomic load per batch. A Record also
// becomes an entry of a key's history.
package capture

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
)

const (
	// A watch captures a burst of invocations in each task, and then one per interval.
	burst          = 100
	intervalMillis = 50
	// maxPendingBytes limits the invocations of a task that wait for a commit.
	maxPendingBytes = 1 << 20
)

// Recorder holds one task's watches. The zero value is ready to use. Watch and Commit may be called
// from any goroutine, and the other methods only from the task's.
type Recorder struct {
	Current *Record // nil unless Run is recording

	watches atomic.Pointer[[]*watch] // nil if there is none; replaced under mu
	bytes   atomic.Int64             // of pending

	mu      sync.Mutex // guards pending
	pending []uncommitted
}

type uncommitted struct {
	wire.Captured
	after uint64 // the last trigger that was sealed before the invocation
}

type watch struct {
	id       uint64
	function uint16
	key      []byte
	hash     uint64
	until    atomic.Int64 // Unix milliseconds
	skipped  atomic.Uint64

	own, downstream limiter // separate, so that a fan-out cannot hide the key's own invocations
}

// limiter is a token bucket, stored as the time at which it is full again.
type limiter int64

func (l *limiter) ready(now int64) bool { return int64(*l)-now <= (burst-1)*intervalMillis }

func (l *limiter) take(now int64) { *l = limiter(max(int64(*l), now) + intervalMillis) }

// match returns the limiter for a message, or nil if the watch does not cover it.
func (w *watch) match(m *functions.Message) *limiter {
	switch {
	case m.Target == w.function && bytes.Equal(m.Key, w.key):
		return &w.own
	case m.Sender == w.function && bytes.Equal(m.SenderKey, w.key):
		return &w.downstream
	}
	return nil
}

// count returns how many messages of a batch the watch covers. It compares hashes and function IDs
// before keys, because it runs for every batch.
func (w *watch) count(b *batch.Batch) (own, downstream uint64) {
	if g := b.Find(&functions.Message{Target: w.function, Key: w.key}, w.hash); g != nil {
		own = uint64(g.Count)
	}
	messages, function := b.Messages[:b.Len], w.function
	for i := range messages {
		if m := &messages[i]; m.Sender == function && w.match(m) == &w.downstream {
			downstream++
		}
	}
	return own, downstream
}

// Watch adds or renews a watch. now is in Unix milliseconds.
func (r *Recorder) Watch(request *wire.Watch, function uint16, now int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	live := r.live(now)
	i := slices.IndexFunc(live, func(w *watch) bool { return w.id == request.ID })
	if i < 0 {
		i, live = len(live), append(live, &watch{id: request.ID, function: function, key: request.Key, hash: functions.Hash(request.Key)})
	}
	live[i].until.Store(now + request.Lease.Milliseconds())
	r.watches.Store(&live)
}

func (r *Recorder) all() []*watch {
	if watches := r.watches.Load(); watches != nil {
		return *watches
	}
	return nil
}

func (r *Recorder) live(now int64) []*watch {
	return slices.DeleteFunc(slices.Clone(r.all()), func(w *watch) bool { return w.until.Load() < now })
}

// Active reports whether there is any watch.
func (r *Recorder) Active() bool { return r.watches.Load() != nil }

// Wants reports whether a batch has a message to start recording. If not, it counts the watched
// ones as skipped. steady is a monotonic time in milliseconds.
func (r *Recorder) Wants(b *batch.Batch, steady int64) bool {
	if !r.Active() || r.Current != nil {
		return false
	}
	var room [16]uint64
	watches, skipped := r.all(), room[:0]
	for _, w := range watches {
		own, downstream := w.count(b)
		if own > 0 && r.admits(&w.own, steady) || downstream > 0 && r.admits(&w.downstream, steady) {
			return true
		}
		skipped = append(skipped, own+downstream)
	}
	for i, n := range skipped {
		if n > 0 {
			watches[i].skipped.Add(n)
		}
	}
	return false
}

func (r *Recorder) admits(l *limiter, steady int64) bool {
	return l.ready(steady) && r.bytes.Load() < maxPendingBytes
}

// Run calls run, and records everything that it does as the invocation of m. n is the size of a
// remote function's batch, or 0.
func (r *Recorder) Run(s *scope.Scope, state *keyed.Store, m *functions.Message, n int, run func() error) error {
	record := Begin(s, state, m, n)
	if err := r.Fill(record, run); err != nil {
		return err
	}
	r.Add(m, record)
	return nil
}

// Fill calls run, and adds everything that it does to record.
func (r *Recorder) Fill(record *Record, run func() error) error {
	r.Current = record
	defer func() { r.Current = nil }()
	if err := run(); err != nil {
		return err
	}
	return record.States(nil) // if the guest trapped, nothing was written
}

// Add keeps a finished record of m for each watch that covers m and has room.
func (r *Recorder) Add(m *functions.Message, record *Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := record.scope
	for _, w := range r.all() {
		switch l := w.match(m); {
		case l == nil:
		case !r.admits(l, s.Steady):
			w.skipped.Add(1)
		default:
			l.take(s.Steady)
			invocation := record.Invocation()
			invocation.Downstream = l == &w.downstream
			r.pending = append(r.pending, uncommitted{wire.Captured{Watch: w.id, Invocation: &invocation, Bytes: record.bytes}, s.Trigger})
			r.bytes.Add(int64(record.bytes))
		}
	}
}

// Commit returns the invocations that a checkpoint has committed, and ends the expired watches.
func (r *Recorder) Commit(trigger, checkpoint uint64, now int64) (committed []wire.Captured) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending = slices.DeleteFunc(r.pending, func(u uncommitted) bool {
		if u.after >= trigger {
			return false
		}
		u.Invocation.Checkpoint = checkpoint
		committed = append(committed, u.Captured)
		r.bytes.Add(-int64(u.Bytes))
		return true
	})
	if !r.Active() {
		return committed
	}
	live := r.live(now)
	if r.watches.Store(&live); len(live) == 0 {
		r.watches.Store(nil)
	}
	for _, w := range live {
		if n := w.skipped.Swap(0); n > 0 {
			committed = append(committed, wire.Captured{Watch: w.id, Skipped: n})
		}
	}
	return committed
}
