// Package gitops applies the Kubernetes resources WeirJob and WeirNamespace through the control API.
// See [Reconciler].
package gitops

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/semaphore"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/telemetry"
)

const (
	// Weir is polled, because a job's state changes without an event in Kubernetes.
	jobPoll       = 10 * time.Second
	namespacePoll = 30 * time.Second
	shortWait     = time.Second // for a change in progress, and before the first retry
	maxRetryWait  = 2 * time.Minute
	maxWatchWait  = 30 * time.Second
	// quietFailures is the number of failed passes for which a settled status stays, as in a failover.
	quietFailures = 5
	// kubeRequests limits the concurrent requests to Kubernetes, besides the watches.
	kubeRequests = 2
	// deployments limits the concurrent deployments of each Weir namespace.
	deployments = 4
)

// Config is what a Reconciler needs.
type Config struct {
	Kube *kubeapi.Client
	API  http.Handler // the control API
	// Leading returns nil if this JobManager has loaded its jobs and has not been replaced. Otherwise
	// the API's responses may be incomplete or out of date.
	Leading func(context.Context) error
	Log     *slog.Logger
	Meter   metric.Meter // may be nil
	// DefaultPolicy, unless nil, becomes the policy of all namespaces before any resource is applied.
	DefaultPolicy access.Policy
}

// Reconciler watches both resources, and runs a goroutine for each object, so that none delays another.
//
// It keeps nothing that the next leader needs. What was applied is recorded in Weir, atomically with
// the change: in a job's owner, and in a policy's revision. These records follow their subject
// through backups, and survive the loss of a resource. A resource's status records only what Weir
// cannot: that there was a job, and what became of a release that was not applied.
//
// A change is due if the resource differs from that record. The job itself is never compared with
// the resource, so an operator's changes stay until the resource changes.
type Reconciler struct {
	cfg     Config
	kube    *semaphore.Weighted
	turns   sync.Map // by Weir namespace, a *semaphore.Weighted for its deployments
	running sync.WaitGroup

	mu      sync.Mutex
	workers map[kubeapi.Resource]map[string]*worker // by resource.key
}

// worker reconciles the objects of one name. Reconciler.mu guards its fields.
type worker struct {
	object *resource // never modified; nil after its deletion
	grant  grant     // of a namespace
	wake   chan struct{}
}

// New returns a Reconciler.
func New(cfg Config) *Reconciler {
	return &Reconciler{
		cfg: cfg, kube: semaphore.NewWeighted(kubeRequests),
		workers: map[kubeapi.Resource]map[string]*worker{kubeapi.WeirJobs: {}, kubeapi.WeirNamespaces: {}},
	}
}

// Run reconciles until ctx is done.
func (r *Reconciler) Run(ctx context.Context) error {
	defer r.running.Wait()
	for r.cfg.Leading(ctx) != nil || r.applyDefaultPolicy(ctx) != nil {
		if !sleep(ctx, shortWait, nil) {
			return nil
		}
	}
	r.running.Go(func() { r.keepDefaultPolicy(ctx) })
	if meter, unregister := telemetry.Scoped(r.cfg.Meter); meter != nil {
		defer unregister()
		r.observe(meter)
	}
	// Without the list of namespaces, every job would seem to lack its grant.
	r.follow(ctx, kubeapi.WeirNamespaces, sync.OnceFunc(func() {
		r.running.Go(func() { r.follow(ctx, kubeapi.WeirJobs, func() {}) })
	}))
	return nil
}

// follow keeps the workers of a kind current. It calls listed after each complete list.
func (r *Reconciler) follow(ctx context.Context, kind kubeapi.Resource, listed func()) {
	for failures := 1; ; failures++ {
		began := time.Now()
		err := r.cfg.Kube.In("").Follow(ctx, kind, func(all []json.RawMessage) {
			r.update(ctx, kind, all, true, false)
			listed()
		}, func(object json.RawMessage, deleted bool) {
			r.update(ctx, kind, []json.RawMessage{object}, false, deleted)
		})
		if ctx.Err() != nil {
			return
		}
		if kubeapi.IsNotFound(err) { // the definition is gone, and its objects with it
			r.update(ctx, kind, nil, true, false)
			listed()
		}
		if time.Since(began) > maxWatchWait {
			failures = 1
		}
		r.cfg.Log.Warn("cannot follow Kubernetes resources; jobs keep running; retrying", "err", err)
		sleep(ctx, max(backoff.Delay(shortWait, maxWatchWait, failures), kubeapi.RetryAfter(err)), nil)
	}
}

// update passes objects to their workers. If the list is complete, the other workers end. That
// changes nothing in Weir: only a finalizer stops a job.
func (r *Reconciler) update(ctx context.Context, kind kubeapi.Resource, objects []json.RawMessage, complete, deleted bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	workers, next := r.workers[kind], map[string]*resource{}
	if complete {
		for key := range workers {
			next[key] = nil
		}
	}
	for _, text := range objects {
		o := new(resource)
		if err := json.Unmarshal(text, o); err != nil { // the definition's schema should prevent it
			r.cfg.Log.Error("ignoring a malformed Kubernetes resource", "kind", kind, "name", o.key(), "err", err)
			next[o.key()] = nil
		} else if deleted {
			next[o.key()] = nil
		} else {
			next[o.key()] = o
		}
	}
	for key, o := range next {
		w := workers[key]
		if w == nil {
			w = &worker{wake: make(chan struct{}, 1)}
			workers[key] = w
			r.running.Go(func() { r.work(ctx, kind, key, w) })
		}
		old := w.object
		w.object = o
		// A write of the status must not end a backoff.
		if old == nil || o == nil || !old.sameSpec(o) {
			w.notify()
			r.notifyGranted(old, o)
		}
	}
}

func (w *worker) notify() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// work runs passes until the object is gone.
func (r *Reconciler) work(ctx context.Context, kind kubeapi.Resource, key string, w *worker) {
	reconcile, poll := (*pass).job, jobPoll
	if kind == kubeapi.WeirNamespaces {
		reconcile, poll = (*pass).namespace, namespacePoll
	}
	var failures int
	var written, tried time.Time
	for wait := poll; sleep(ctx, wait, w.wake); {
		r.mu.Lock()
		o := w.object
		if o == nil {
			delete(r.workers[kind], key)
		}
		r.mu.Unlock()
		if o == nil {
			return
		}
		p := &pass{Reconciler: r, kind: kind, object: o, next: o.Status, written: &written, tried: &tried}
		if o.Status.ObservedGeneration != o.Metadata.Generation {
			p.next.Release, p.next.Replaces, p.next.WaitingSince = "", "", time.Time{}
		}
		result, err := reconcile(p, ctx)
		err = p.finish(ctx, result, err, failures < quietFailures)
		switch {
		case kubeapi.IsConflict(err): // the watch has yet to deliver the current object
			wait = shortWait
		case err != nil && ctx.Err() == nil:
			failures++
			wait = max(backoff.Delay(shortWait, maxRetryWait, failures), kubeapi.RetryAfter(err))
			if !errors.Is(err, errUnapplied) { // the namespace logs its own failures
				r.cfg.Log.Warn("cannot reconcile a Kubernetes resource; retrying", "kind", kind, "name", key, "err", err)
			}
		case p.waiting && result.reason == retrying:
			failures, wait = 0, p.next.retryWait(time.Now())
		case result.reason == progressing:
			failures, wait = 0, shortWait
		default:
			failures, wait = 0, poll
		}
	}
}

// sleep waits for a time or a signal, and reports whether ctx is still alive.
func sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
