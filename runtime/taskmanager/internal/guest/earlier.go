package guest

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/base/turns"
	"github.com/weir-run/weir/internal/base/uncached"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// maxEarlier limits the earlier modules that a task has loaded. If it needs more, they take turns
	// of turnMillis, which is longer than any delay that Runner.Earlier returns.
	maxEarlier, turnMillis = 8, 1000
	minDelay, maxDelay     = 5, 500
	// idleMillis is the time after which an unused module is closed.
	idleMillis = 10_000
	// A module that exists but fails to load is tried again at this interval, until loadTimeout.
	loadInterval, loadTimeout = time.Second, time.Minute
	// awaitLimit is the longest time for which AwaitEarlier blocks a task.
	awaitLimit = 3 * time.Second
)

// Earlier is a task's instance of a module that an earlier version of the job had.
type Earlier struct {
	loaded
	loading chan loaded   // nil after its result has been received
	ready   chan struct{} // closed when loading has a result to offer
	awaited bool
	cancel  context.CancelFunc
	log     *functionLog
	since   int64 // Scope.Steady when the load began, and then when it ended
	used    int64 // Scope.Steady
}

type loaded struct {
	module  plan.Module
	invoker plan.Invoker
	err     error
}

func (l *loaded) close() {
	if l.invoker != nil {
		l.invoker.Close()
	}
	if l.module != nil {
		l.module.Close()
	}
}

// Earlier returns an instance of the module with a digest, which has the limits of a current module.
// It is valid until a call for another module. While it is loaded in the background, Earlier returns
// only the milliseconds after which to ask again. An error does not end the attempt.
func (r *Runner) Earlier(module int, digest string) (_ *Earlier, delay int64, _ error) {
	now, ordered := r.Scope.Steady, r.Scope.KeepsOrder()
	r.closeIdle()
	e := r.earlier[digest]
	if e == nil {
		if !r.makeRoom(ordered) {
			return nil, maxDelay, nil
		}
		e = r.load(module, digest)
	}
	e.used = now
	if e.loading != nil && !r.receive(e, ordered) {
		return nil, min(max((now-e.since)/4, minDelay), maxDelay), nil
	}
	return e, 0, e.failure()
}

// failure returns why the module cannot be used. After a shortage, the next call creates the instance.
func (l *loaded) failure() error {
	if l.module != nil && IsShortage(l.err) {
		return nil
	}
	return l.err
}

// AwaitEarlier is Earlier for an operator's request, whose response depends on the module. It blocks
// the task for up to awaitLimit, once for each load, and returns nil if the module is not loaded then.
func (r *Runner) AwaitEarlier(module int, digest string) *Earlier {
	r.closeIdle()
	e := r.earlier[digest]
	if e == nil {
		r.makeRoom(true)
		e = r.load(module, digest)
	}
	e.used = r.Scope.Steady
	if e.loading != nil && !e.awaited {
		e.awaited = true
		r.Scope.CPU.Release()
		select {
		case <-e.ready:
			r.receive(e, true)
		case <-time.After(awaitLimit):
		}
	}
	if e.loading != nil || e.failure() != nil {
		return nil
	}
	return e
}

// receive takes the result of a load, and reports whether there was one.
func (r *Runner) receive(e *Earlier, wait bool) bool {
	var open bool
	if wait {
		r.Scope.CPU.Release()
		e.loaded, open = <-e.loading
	} else {
		select {
		case e.loaded, open = <-e.loading:
		default:
			return false
		}
	}
	if !open { // the result was not taken in time, or the attempt is ending
		r.closeEarlier(func(other *Earlier) bool { return other == e })
		return false
	}
	e.loading, e.since = nil, r.Scope.Steady
	r.Account.Charge(quota.Fuel, fuelOf(e.invoker))
	r.Scope.Stats.Warm.Store(true)
	return true
}

func (r *Runner) load(module int, digest string) *Earlier {
	current := &r.Scope.Plan.Job.Modules[module]
	spec := &functions.Module{File: digest, Digest: digest, Memory: current.Memory, Time: current.Time, Description: &functions.Description{}}
	load, namespace, result := r.config.Load, r.Scope.Plan.Job.Namespace, make(chan loaded)
	ctx, cancel := context.WithCancel(turns.For(uncached.Context(r.config.Attempt), namespace))
	e := &Earlier{loading: result, ready: make(chan struct{}), cancel: cancel, log: &functionLog{plan: r.Scope.Plan, write: r.config.Log}, since: r.Scope.Steady}
	r.earlier[spec.Digest] = e
	r.config.Go(func() error {
		defer close(result)
		l := loadPatiently(ctx, load, spec)
		if l.err == nil {
			l.instantiate(e.log)
		}
		close(e.ready)
		if ctx.Err() == nil { // otherwise an error says nothing about the module
			select {
			case result <- l:
				return nil
			case <-ctx.Done():
			case <-time.After(idleMillis * time.Millisecond):
			}
		}
		l.close()
		return nil
	})
	return e
}

// loadPatiently outlasts a short outage of the storage.
func loadPatiently(ctx context.Context, load plan.Loader, spec *functions.Module) loaded {
	for began := time.Now(); ; {
		module, err := load(ctx, spec)
		if err == nil {
			return loaded{module: module}
		}
		if errors.Is(err, checkpoint.ErrNotExist) || time.Since(began) > loadTimeout {
			return loaded{err: err}
		}
		if !backoff.Sleep(ctx, loadInterval) {
			return loaded{err: err}
		}
	}
}

// instantiate creates the instance, or replaces one that has trapped.
func (l *loaded) instantiate(log *functionLog) {
	if l.invoker != nil {
		l.invoker.Close()
	}
	if l.invoker, l.err = l.module.NewInvoker(log.guest); l.err != nil {
		l.invoker = nil
	}
}

// makeRoom reports whether another module may be loaded. If necessary, it closes the least recently
// used one that has had its turn, or with force, any.
func (r *Runner) makeRoom(force bool) bool {
	if len(r.earlier) < maxEarlier {
		return true
	}
	var oldest *Earlier
	for _, e := range r.earlier {
		if (force || e.loading == nil && r.Scope.Steady-e.since >= turnMillis) && (oldest == nil || e.used < oldest.used) {
			oldest = e
		}
	}
	r.closeEarlier(func(e *Earlier) bool { return e == oldest })
	return oldest != nil
}

// closeIdle also forgets a failure after one turn, because the module may have been uploaded since.
func (r *Runner) closeIdle() {
	now := r.Scope.Steady
	r.closeInspectors(func(_ Inspection, i *inspector) bool { return now-i.used >= idleMillis })
	r.closeEarlier(func(e *Earlier) bool { return now-e.used >= idleMillis || e.err != nil && now-e.since >= turnMillis })
}

func (r *Runner) closeEarlier(selected func(*Earlier) bool) {
	maps.DeleteFunc(r.earlier, func(_ string, e *Earlier) bool {
		if !selected(e) {
			return false
		}
		r.closeInspectors(func(which Inspection, _ *inspector) bool { return which.Earlier == e })
		e.cancel()
		e.close()
		return true
	})
}
