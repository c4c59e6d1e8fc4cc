// Package storagewatch counts a job's requests to a remote checkpoint storage, and detects that the
// storage is slow or unavailable.
//
// A role puts a [Watch] in the context of its work for a job, and the storage reports to the one
// that it finds there. So retries are visible while a call is still blocked, and the Storage
// interface and its wrappers need not know. The JobManager combines all processes in a [Job].
package storagewatch

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// An operation, including its retries, is slow after slowAfter and an outage after outageAfter.
	slowAfter   = 2 * time.Second
	outageAfter = 10 * time.Second
	// linger is how long a problem is reported after its last evidence.
	linger = 5 * time.Second
	// Retries are a problem if there are minRetries, and one per operationsPerRetry operations. A
	// healthy S3 also fails a request now and then.
	minRetries         = 3
	operationsPerRetry = 20
)

// Requests counts requests by kind. Each retry, part and page is one.
type Requests struct {
	Write  int64 `json:"write,omitempty"`
	Read   int64 `json:"read,omitempty"`
	List   int64 `json:"list,omitempty"`
	Delete int64 `json:"delete,omitempty"`
}

// Sum returns the number of requests of all kinds.
func (r *Requests) Sum() int64 { return r.Write + r.Read + r.List + r.Delete }

func (r *Requests) add(more Requests) {
	*r = Requests{r.Write + more.Write, r.Read + more.Read, r.List + more.List, r.Delete + more.Delete}
}

// Condition describes the storage as one process sees it. The zero value means healthy.
type Condition struct {
	Problem string `json:"problem,omitempty"`
	Outage  bool   `json:"outage,omitempty"` // operations do not complete; otherwise they are only slow
}

// Watch observes one process's operations for one job. The zero value is ready, and it is safe for
// concurrent use.
type Watch struct {
	mu      sync.Mutex
	total   Requests
	untaken Requests
	seconds [rateWindow + 1]struct{ unix, requests int64 }

	pending              map[*Operation]bool
	gaveUp, slow, failed evidence
	succeeded            time.Time
	retries, operations  int // since the first of the recent retries
}

type evidence struct {
	at   time.Time
	text string
}

func (e evidence) recent() bool { return time.Since(e.at) < linger }

type contextKey struct{}

// Attach returns a context whose storage operations are reported to w.
func (w *Watch) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, contextKey{}, w)
}

// From returns the Watch of a context. If there is none, it returns one that nothing reads.
func From(ctx context.Context) *Watch {
	if w, ok := ctx.Value(contextKey{}).(*Watch); ok {
		return w
	}
	return &Watch{}
}

// rateWindow is the number of whole seconds over which the request rate is averaged.
const rateWindow = 10

// Count records requests.
func (w *Watch) Count(r Requests) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.total.add(r)
	w.untaken.add(r)
	now := time.Now().Unix()
	second := &w.seconds[uint64(now)%uint64(len(w.seconds))]
	if second.unix != now {
		second.unix, second.requests = now, 0
	}
	second.requests += r.Sum()
}

// Take returns the requests since the last call.
func (w *Watch) Take() (r Requests) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r, w.untaken = w.untaken, Requests{}
	return r
}

// Usage returns all requests so far, and their recent rate.
func (w *Watch) Usage() (total Requests, perSecond float64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now, recent := time.Now().Unix(), int64(0)
	for _, second := range w.seconds {
		if age := now - second.unix; age > 0 && age <= rateWindow {
			recent += second.requests
		}
	}
	return w.total, float64(recent) / rateWindow
}

// Condition returns the most serious current problem.
func (w *Watch) Condition() Condition {
	w.mu.Lock()
	defer w.mu.Unlock()
	var waited time.Duration
	var cause string
	for o := range w.pending {
		if d := time.Since(o.due); d > waited {
			waited, cause = d, o.cause
		}
	}
	switch {
	case waited >= outageAfter:
		return Condition{fmt.Sprintf("is unavailable: %s; an operation has waited for %v", cause, waited.Round(time.Second)), true}
	case w.gaveUp.recent() || len(w.pending) > 0 && w.gaveUp.at.After(w.succeeded):
		return Condition{"is unavailable: " + w.gaveUp.text, true}
	case w.failed.recent() && w.retries >= max(minRetries, w.operations/operationsPerRetry):
		return Condition{Problem: "is failing requests, which are being retried: " + w.failed.text}
	case waited >= slowAfter:
		return Condition{Problem: fmt.Sprintf("is slow: a request has been pending for %v", waited.Round(time.Second))}
	case w.slow.recent():
		return Condition{Problem: "is slow: a request took " + w.slow.text}
	}
	return Condition{}
}

// Operation is a request together with its retries.
type Operation struct {
	watch *Watch
	due   time.Time
	cause string // why it has not completed
}

// Begin starts an operation, which the caller must End. A healthy storage may take expected for it.
func Begin(ctx context.Context, expected time.Duration) *Operation {
	w := From(ctx)
	o := &Operation{watch: w, due: time.Now().Add(expected), cause: "no response"}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.pending == nil {
		w.pending = map[*Operation]bool{}
	}
	w.pending[o] = true
	return o
}

// Failed records a request that failed for a temporary reason.
func (o *Operation) Failed(cause string) {
	w := o.watch
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.failed.recent() {
		w.retries, w.operations = 0, 0
	}
	o.cause, w.failed = cause, evidence{time.Now(), cause}
	w.retries++
}

// End completes the operation. ctx is the context of Begin: if it is done, the outcome says nothing
// about the storage. gaveUp means that there was no definite response.
func (o *Operation) End(ctx context.Context, gaveUp bool) {
	w, now := o.watch, time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.pending, o)
	switch took := now.Sub(o.due); {
	case ctx.Err() != nil:
	case gaveUp:
		w.gaveUp = evidence{now, o.cause}
	default:
		w.operations++
		if w.succeeded = now; took >= slowAfter {
			w.slow = evidence{now, took.Round(100 * time.Millisecond).String()}
		}
	}
}

// WithTimeout is context.WithTimeout for one operation whose client retries until the deadline.
func WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	o := Begin(ctx, 0)
	limited, cancel := context.WithTimeout(ctx, timeout)
	return limited, func() {
		cancel()
		o.End(ctx, errors.Is(limited.Err(), context.DeadlineExceeded))
	}
}
