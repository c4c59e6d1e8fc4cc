package outbound

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/sdk/abi"
)

// attempt is one request of a call or one read of its stream, and its outcome.
type attempt struct {
	ctx      context.Context
	request  *router.ServiceRequest
	rest     router.ServiceStream // replaces ctx and request in a read
	ticket   *ticket
	resumed  bool // a crash may have lost an earlier attempt
	response router.ServiceResponse
	err      error

	span  trace.Span // nil unless the call is sampled
	polls bool       // another job may already have the call
}

// run makes the request or reads the part, on a goroutine of the pool.
func (a *attempt) run(send router.CallService) {
	if a.rest != nil {
		a.response.Body, a.err = a.rest.Next()
		return
	}
	began := time.Now()
	a.response, a.err = send(a.ctx, a.request)
	_, wrong := errors.AsType[router.WrongCallee](a.err)
	waiting := errors.Is(a.err, router.ErrWaiting)
	if !wrong && !waiting {
		a.ticket.line.meter.Requested(a.ctx, a.response.Status, time.Since(began))
	}
	switch { // a span that does not end is not exported, so waiting for a job adds none
	case a.span == nil, wrong:
	case !waiting:
		monitor.EndCall(a.span, a.response.Status, a.err)
	case !a.polls && !a.response.Unsent:
		monitor.EndCall(a.span, a.response.Status, nil)
	}
}

func (d *Dispatcher) start(t *ticket, service *functions.Service) error {
	job := d.Scope.Plan.Job
	if !t.forgotten && d.places.withholds(t) {
		d.places.unsent[t.key] = t
		return nil
	}
	c, err := d.load(t)
	if c == nil {
		return err
	}
	switch isHeld, err := d.Holds.review(t, c); {
	case isHeld || err != nil:
		return err
	case service == nil:
		return d.failUnsent(t, "the job no longer declares this service")
	case job.HTTP.CallsDisabled || d.Send == nil:
		return d.failUnsent(t, "service calls are turned off for this job")
	case c.NoRetry && c.LastError != "":
		return d.cancelRetry(t, c)
	}
	if d.Ended != nil && !c.onlyReads() {
		t.send.To, t.send.Digest = sentcall.Destination(service), c.digest(job, service)
	}
	d.reopen(t)
	t.line.sent()
	a := &attempt{ticket: t, request: c.request(job, service), resumed: t.unrecorded, polls: c.Delivered}
	a.request.Era = string(d.Holds.eraForCallee(c))
	a.span = d.Tracer.Call(c.trace, a.request, c.headers, c.Attempts+c.Redirects) // the digest omits these headers
	t.unrecorded = true
	a.ctx, t.cancel = context.WithCancel(context.Background())
	d.pool.Start(a)
	return nil
}

func (d *Dispatcher) failUnsent(t *ticket, cause string) error {
	return d.finish(&attempt{
		ticket: t, resumed: t.unrecorded, response: router.ServiceResponse{Unsent: true}, err: fmt.Errorf("%s (%w)", cause, router.ErrPermanent),
	})
}

// finish handles the outcome of an attempt.
func (d *Dispatcher) finish(r *attempt) error {
	t := r.ticket
	c, err := d.load(t)
	switch {
	case c == nil:
		return err
	case r.rest != nil:
		return d.continueStream(t, c, r)
	}
	caller := &d.Scope.Plan.Functions[t.function]
	edition := c.edition(caller)
	if wrong, ok := errors.AsType[router.WrongCallee](r.err); ok {
		r.err = c.wrongCallee(r, wrong, edition)
		t.line.callee = wrong.UID
		if r.err == nil {
			return d.readdress(c, r, wrong.UID, edition)
		}
	}
	if errors.Is(r.err, router.ErrWaiting) {
		return d.keepWaiting(c, r)
	}
	if location := c.redirectIn(r); location != "" {
		return d.follow(c, r, location)
	}
	r.resumed = r.resumed || d.mayRepeatUndone(t, c, r.response.Status)
	wait, retry := c.record(r, d.Scope.Plan.Job.Service(c.Service), edition, d.Scope.Now)
	t.unrecorded = false
	d.health.attempted(t, c.LastError)
	if c.LastError == "" {
		d.noteStatus(t, c, r.response.Status)
	}
	if d.Holds.repeatFailed(c, r.response.Status, retry) {
		c.LastError = cmp.Or(c.LastError, "status "+strconv.Itoa(r.response.Status))
		return d.Holds.hold(t, c, replayplan.Unavailable)
	}
	if c.LastError != "" {
		d.reportFailure(c, retry)
		d.noteOutage(t, wait)
	} else if r.response.Rest != nil {
		return d.openStream(t, c, &r.response)
	}
	if !retry {
		return d.completeInPlace(t, c, c.resultOf(r))
	}
	if body := r.response.Body; r.err == nil && max(edition, caller.Edition).ExtendsCalls() {
		c.Earlier = &earlierResponse{r.response.Status, body[:min(len(body), maxEarlierBytes)]}
	}
	t.due, t.backoff = d.Scope.Now+max(wait.Milliseconds(), 1), true
	return d.reschedule(t, c)
}

// complete replaces a call with the message that carries its last result.
func (d *Dispatcher) complete(t *ticket, c *call, r result) error {
	outcome := inputlog.Outcome{Status: uint16(r.Status), Cancelled: r.cancelled}
	if t.first.Succeeded() && !outcome.Succeeded() && r.failure == "" { // a refusal does not undo the first effect
		r.failure = fmt.Sprintf("service %s returned status %d in a replay, but %d before the restore", c.Service, r.Status, t.first.Status)
	}
	r.unknown = r.failure != "" && c.Parts == 0 && (c.mayHaveActed(t) || d.mayRepeatUndone(t, c, r.Status))
	outcome.Known = !r.unknown
	d.Holds.noteLate(t, c)
	d.end(t, outcome)
	d.count(c, true)
	d.deliver(t, c.message(r))
	return d.write(t, t.entry())
}

func (d *Dispatcher) reportFailure(c *call, retry bool) {
	d.countFailure(c, !retry)
	m, level, outcome := &c.timer.Message, abi.LogWarn, "will retry"
	if !retry {
		level, outcome = abi.LogError, "giving up"
		d.lineOf(c.Service).meter.Failed()
	}
	function := d.Scope.Plan.Functions[m.Target].Name.String()
	d.Tracer.Within(m, c.trace, func() {
		d.Output.LogToJob(level, function, string(m.Key), "call to "+c.Service+" failed, "+outcome, c.LastError)
	})
	d.Output.LogFailure("service call failed", "service", c.Service, "key", output.Truncate(string(m.Key)),
		"attempts", c.Attempts, "retrying", retry, "cause", c.LastError)
}
