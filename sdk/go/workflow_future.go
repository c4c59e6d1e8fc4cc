package weir

import (
	"errors"

	"github.com/weir-run/weir/sdk/abi"
)

// ErrCancelled matches the error of a step that was cancelled; test for it with [errors.Is].
// Return it, so that the run ends as cancelled; see [Workflow.Compensate].
var ErrCancelled = errors.New("the run was cancelled")

// ErrOutcomeUnknown matches the error of a call that may have taken effect, as after a timeout; test
// for it with [errors.Is]. Repeat such a call only with the same Idempotency-Key.
var ErrOutcomeUnknown = errors.New("the outcome of the call is unknown")

// CallError is the failure of a workflow's step.
type CallError struct {
	Target string // the function, workflow, service or signal
	// Status is that of a Terminal error, or 500 if a function failed after its retries. For a
	// service, it is that of the last attempt, or 0 if there was no response.
	Status  int
	Message string

	cancelled bool
	unknown   bool
	response  *payload // of a service
	cause     error    // why the code aborted the request
}

// Body returns the body of the service's last response, which often has its reason.
func (e *CallError) Body() []byte {
	if e.response == nil {
		return nil
	}
	return e.response.value
}

// Header returns the first header with this lower-case name of the service's last response.
func (e *CallError) Header(name string) (value []byte, ok bool) {
	if e.response == nil {
		return nil, false
	}
	return e.response.header(name)
}

// Unwrap returns the error of the context that aborted a request, or nil.
func (e *CallError) Unwrap() error { return e.cause }

func (e *CallError) Error() string { return e.Target + ": " + e.Message }

// Is reports whether target is [ErrCancelled] or [ErrOutcomeUnknown], and applies to the step.
func (e *CallError) Is(target error) bool {
	return e.cancelled && target == ErrCancelled || e.unknown && target == ErrOutcomeUnknown
}

// Future is the result of a step or branch, which starts when the Future is created.
type Future[T any] struct {
	pending
	value   T
	decoded bool
}

// Awaitable is a [Future] of any type.
type Awaitable interface{ state() *pending }

// pending is the part of a Future that does not depend on its type.
type pending struct {
	run      *workflowRun
	name     string
	result   payload
	err      error
	waiters  []*branch
	at       int64 // the arrival that completed it; before that, the millisecond when a timer is due
	maker    *branch
	handler  func(*Sender) // of a registration
	order    uint32        // position among the run's completions, or 0 if incomplete
	step     uint32
	status   uint16
	kind     abi.RecordKind // 0 for a branch
	dropped  bool           // the host was told to forget the step
	parked   bool           // see workflowRun.park
	spared   bool           // see workflowRun.notice
	raced    bool           // it has been passed to Race
	reused   bool           // it was awaited again after it was dropped
	shielded bool
	endless  bool // a condition without a timeout
	reads    bool // it reads a Stream, and counts as a request except in a cancellation
	inert    bool // the turn of its signal made no command
}

func (p *pending) isTimer() bool { return p.kind == abi.RecordSleep && p.name == "sleep" }

func (p *pending) state() *pending { return p }

// before reports whether p is complete, and completed before other, which may be nil.
func (p *pending) before(other *pending) bool {
	return p.order != 0 && (other == nil || p.at < other.at || p.at == other.at && p.order < other.order)
}

// Get waits for the result. Later calls return the same result. The error is a [*CallError] if the
// step failed, and an ordinary error if its value is not a T.
func (f *Future[T]) Get() (T, error) {
	if !f.run.enter() {
		return f.value, errGoroutine
	}
	f.run.await(&f.pending)
	if !f.decoded {
		f.decoded = true
		f.decode()
	}
	return f.value, f.err
}

func (f *Future[T]) decode() {
	if f.kind == abi.RecordRequest {
		r := any(&f.value).(*Result)
		r.Status, r.Body, r.Err = int(f.status), f.result.value, f.err
	} else if f.err == nil {
		if f.value, f.err = decodeValue[T](f.run, &f.result); f.err != nil {
			f.err = errors.New("decode the value of " + quoted(f.name) + ": " + f.err.Error())
		}
	}
}

// Header waits for the result, and returns its first header with this lower-case name.
func (f *Future[T]) Header(name string) (value []byte, ok bool) {
	_, _ = f.Get() // a failure has headers too
	return f.result.header(name)
}

// RawClaims waits for a signal, and returns the claims of the end user who sent it; see [Claims].
func (f *Future[T]) RawClaims() []byte {
	_, _ = f.Get() // a wait that failed has no claims
	if f.kind != abi.RecordWait {
		return nil
	}
	return abi.PseudoHeader(f.result.ext, abi.HeaderClaims)
}

// All waits for every future, even if one fails, so that the caller knows what to compensate. It
// returns the values in argument order, and the error of the future that failed first.
func All[T any](futures ...*Future[T]) (values []T, err error) {
	values = make([]T, len(futures))
	for _, f := range futures {
		if f.kind == abi.RecordWait && f.run.enter() && f.run.running.future != nil {
			defer f.run.notePartial(&f.pending)()
		}
	}
	var failed *pending
	for i, f := range futures {
		var cause error
		if values[i], cause = f.Get(); cause != nil && f.before(failed) {
			failed, err = &f.pending, cause
		}
	}
	if errors.Is(err, ErrCancelled) {
		failed.run.notice()
	}
	return values, err
}

// Go starts fn as a concurrent branch of the run. Branches take turns in a fixed order, and switch
// only when one waits, so they can share variables without locks. If the body returns first, the
// branch makes no further steps, unless it is in a [Workflow.Shield].
func Go[T any](wf *Workflow, fn func() (T, error)) *Future[T] {
	f := &Future[T]{pending: pending{run: &wf.run}, decoded: true}
	if wf.run.enter() {
		f.maker = wf.run.running
		wf.run.fork(&f.pending, func() {
			f.value, f.err = fn()
			wf.run.noteReturn(&f.pending, f.value)
			wf.run.complete(&f.pending, wf.run.arrival)
		})
	}
	return f
}

// ForEach calls fn for the items in order, in at most limit branches at a time, and returns the results
// in that order. After an error or a cancellation, it starts no more items. It waits for those that are
// running, and returns the first error.
func ForEach[In, Out any](wf *Workflow, items []In, limit int, fn func(In) (Out, error)) (results []Out, err error) {
	r := &wf.run
	if !r.enter() {
		return nil, errGoroutine
	}
	if limit < 1 {
		r.misuse("the limit of ForEach must be at least 1")
	}
	results = make([]Out, len(items))
	next, stoppable := 0, r.running.shields == 0 && !r.noticed
	work := func() (struct{}, error) {
		for next < len(items) && err == nil {
			i, failed := next, ErrCancelled
			next++
			if !stoppable || !wf.Cancelled() {
				results[i], failed = fn(items[i])
			}
			if err == nil {
				err = failed
			}
		}
		return struct{}{}, nil
	}
	var workers []*Future[struct{}]
	for len(workers) < limit && next < len(items) && err == nil {
		workers = append(workers, Go(wf, work))
	}
	_, _ = All(workers...) // they report through err
	return results, err
}
