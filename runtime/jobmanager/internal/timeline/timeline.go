// Package timeline keeps the watched keys of all jobs, and their most recent invocations. A watch
// outlives a job's attempts, is shared by its readers, and ends when they stop reading.
package timeline

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// Lease is how long a watch lasts after it was last opened.
	Lease = 30 * time.Second
	// renewAfter is how often the tasks' leases are renewed.
	renewAfter = 5 * time.Second

	maxWatches       = 64
	maxWatchesPerJob = 16
	maxWatchBytes    = 1 << 20
)

// ErrLimit reports that no more keys can be watched.
var ErrLimit = fmt.Errorf("at most %d keys per job and %d per namespace can be watched; close a timeline and try again after %v", maxWatchesPerJob, maxWatches, Lease)

// Timeline is the part of a key's timeline that follows a cursor.
type Timeline struct {
	Cursor      string            `json:"cursor" doc:"Pass this to the next request."`
	Capturing   bool              `json:"capturing" doc:"True if all tasks have confirmed the watch, or if the job is sleeping. A job that is not running starts capturing when it runs."`
	Restarted   bool              `json:"restarted,omitempty" doc:"True if the cursor's watch has ended, so that invocations may be missing and sequence numbers start again."`
	Skipped     uint64            `json:"skipped" doc:"Approximate number of invocations beyond the capture limits since the watch started."`
	Missed      uint64            `json:"missed" doc:"Invocations after the cursor that were evicted before this request."`
	Invocations []wire.Invocation `json:"invocations" doc:"Oldest first."`
}

// Hub holds the watches. The zero value is ready to use, and it is safe for concurrent use.
type Hub struct {
	mu      sync.Mutex // guards the fields below, and the mutable fields of watches
	watches []*Watch
	shares  *share.Pool // nil until the first watch
}

// Watch is the timeline of one address.
type Watch struct {
	Request wire.Watch
	hub     *Hub
	job     string
	holder  share.Holder

	opened    time.Time
	attempt   wire.Attempt // whose tasks have confirmed the watch
	confirmed time.Time
	kept      []wire.Captured
	bytes     int
	last      uint64 // sequence number
	skipped   uint64
	added     chan struct{} // closed and replaced when an invocation is added
}

// Open returns the watch of a stored address, which it creates if necessary, and renews its lease.
func (h *Hub) Open(namespace, job, function string, key []byte) (*Watch, error) {
	h.Expire()
	h.mu.Lock()
	defer h.mu.Unlock()
	ofJob := 0
	for _, w := range h.watches {
		if w.job != job {
			continue
		}
		if ofJob++; w.Request.Function == function && bytes.Equal(w.Request.Key, key) {
			w.opened = time.Now()
			return w, nil
		}
	}
	if h.shares == nil {
		h.shares = share.NewPool(maxWatches, 0)
	}
	holder := share.Holder{Namespace: namespace}
	if ofJob >= maxWatchesPerJob || !h.shares.Acquire(holder, 0) {
		return nil, ErrLimit
	}
	request := wire.Watch{ID: rand.Uint64(), Function: function, Key: key, Lease: Lease + renewAfter}
	w := &Watch{Request: request, hub: h, job: job, holder: holder, opened: time.Now(), added: make(chan struct{})}
	h.watches = append(h.watches, w)
	return w, nil
}

// Expire frees the watches whose lease has ended.
func (h *Hub) Expire() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.watches = slices.DeleteFunc(h.watches, func(w *Watch) bool {
		expired := time.Since(w.opened) > Lease
		if expired {
			h.shares.Release(w.holder, 0)
		}
		return expired
	})
}

// Requests returns the watches that a job's new tasks must start with.
func (h *Hub) Requests(job string) (requests []*wire.Watch) {
	h.Expire()
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, w := range h.watches {
		if w.job == job {
			requests = append(requests, &w.Request)
		}
	}
	return requests
}

// Add takes what one TaskManager has captured in a checkpoint.
func (h *Hub) Add(job string, captured []wire.Captured) {
	if len(captured) == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, w := range h.watches {
		before := w.last
		for _, downstream := range []bool{false, true} { // causes before their effects
			for _, c := range captured {
				if w.job == job && c.Watch == w.Request.ID && downstream == (c.Invocation != nil && c.Invocation.Downstream) {
					w.add(c)
				}
			}
		}
		if w.last > before {
			close(w.added)
			w.added = make(chan struct{})
		}
	}
}

func (w *Watch) add(c wire.Captured) {
	if w.skipped += c.Skipped; c.Invocation == nil {
		return
	}
	w.last++
	c.Invocation.Sequence = w.last
	w.kept = append(w.kept, c)
	for w.bytes += c.Bytes; w.bytes > maxWatchBytes; {
		w.bytes -= w.kept[0].Bytes
		w.kept[0], w.kept = wire.Captured{}, w.kept[1:]
	}
}

// Confirm records that all tasks of an attempt have the watch.
func (w *Watch) Confirm(attempt wire.Attempt) {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	w.attempt, w.confirmed = attempt, time.Now()
}

// Confirmed reports whether the tasks of an attempt have the watch and need no renewal yet.
func (w *Watch) Confirmed(attempt wire.Attempt) bool {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	return w.attempt == attempt && time.Since(w.confirmed) < renewAfter
}

// Read returns the invocations after a cursor, or all if it is empty or not from this watch. The
// channel is closed when there are more.
func (w *Watch) Read(cursor string) (Timeline, <-chan struct{}) {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	prefix := fmt.Sprintf("%x-", w.Request.ID)
	t := Timeline{Cursor: prefix + strconv.FormatUint(w.last, 10), Skipped: w.skipped, Invocations: []wire.Invocation{}}
	evicted := w.last - uint64(len(w.kept))
	number, own := strings.CutPrefix(cursor, prefix)
	after, err := strconv.ParseUint(number, 10, 64)
	switch {
	case !own || err != nil || after > w.last:
		t.Restarted, after = cursor != "", evicted
	case after < evicted:
		t.Missed, after = evicted-after, evicted
	}
	for _, c := range w.kept[after-evicted:] {
		t.Invocations = append(t.Invocations, *c.Invocation)
	}
	return t, w.added
}
