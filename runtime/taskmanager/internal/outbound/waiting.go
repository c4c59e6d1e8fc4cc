package outbound

import (
	"cmp"
	"container/heap"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/stepresult"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/sdk/abi"
)

// A waiting call is repeated after an eighth of the time that it has waited, within these limits.
const minWait, maxWait = 20 * time.Millisecond, 10 * time.Second

// waiters is a heap of the calls that got router.ErrWaiting. Their delays are not stored, so waiting
// causes no checkpoints.
type waiters []waiter

type waiter struct {
	ticket *ticket
	until  time.Time
}

func (w *waiters) Len() int           { return len(*w) }
func (w *waiters) Less(i, j int) bool { return (*w)[i].until.Before((*w)[j].until) }
func (w *waiters) Swap(i, j int)      { (*w)[i], (*w)[j] = (*w)[j], (*w)[i] }
func (w *waiters) Push(x any)         { *w = append(*w, x.(waiter)) }

func (w *waiters) Pop() any {
	last := &(*w)[len(*w)-1]
	t := last.ticket
	*last, *w = waiter{}, (*w)[:len(*w)-1]
	return t
}

func (w *waiters) add(t *ticket, now int64) {
	t.waitingSince = cmp.Or(t.waitingSince, now)
	wait := time.Duration(now-t.waitingSince) * time.Millisecond / 8
	heap.Push(w, waiter{t, time.Now().Add(min(max(wait, minWait), maxWait))})
}

func (w *waiters) take() *ticket { return heap.Pop(w).(*ticket) }

// keepWaiting repeats a request without counting the attempt.
func (d *Dispatcher) keepWaiting(c *call, r *attempt) error {
	t, reason := r.ticket, output.Truncate(r.err.Error())
	t.line.waiting.add(t, d.Scope.Now)
	if r.response.Status == http.StatusAccepted { // the callee is working on it
		d.health.attempted(t, "")
		t.accepted = true
		if t.pauses { // it can take days, and the operator has no part in that
			d.Holds.resume(t)
			d.Holds.wakeRun(t)
		}
	} else {
		d.health.attempted(t, reason)
		d.noteOutage(t, 0)
	}
	delivered := c.Delivered || r.resumed || !r.response.Unsent
	t.unrecorded = false
	if c.LastError == reason && c.Delivered == delivered {
		return nil
	}
	c.Waiting, c.LastError, c.Delivered = true, reason, delivered
	return d.save(t, c)
}

const headerCallee = ":callee"

// AppendCallee adds the UID of the only job that may run a workflow's request to its extensions.
func AppendCallee(ext, uid []byte) []byte {
	return abi.AppendHeader(slices.Clip(ext), headerCallee, uid)
}

// Callee returns the UID of the job to which a new call of a service is addressed, or "".
func (d *Dispatcher) Callee(service []byte) string {
	if len(service) == 0 { // a fetch
		return ""
	}
	return d.lineOf(string(service)).callee
}

// wrongCallee returns the error of an attempt whose callee no longer exists, or nil if the call can go
// to another job because none has run it.
func (c *call) wrongCallee(r *attempt, wrong router.WrongCallee, edition abi.Edition) error {
	switch {
	case abi.PseudoHeader(c.headers, headerCallee) != nil:
		c.Delivered = true
		return fmt.Errorf("job %s was deleted or replaced, and may have run the call before the repair; to send it to the new job, repair the run with --new-keys (%w)", r.request.Service.Job, router.ErrPermanent)
	case c.Callee == "" || !c.inDoubt() && !r.resumed:
		return nil
	case wrong.UID == "" && !edition.StrictOutcomes(): // the job may return from a savepoint
		return fmt.Errorf("job %s: the job is not deployed (%w)", r.request.Service.Job, router.ErrWaiting)
	}
	return fmt.Errorf("job %s was deleted or replaced, and may have run the call (%w)", r.request.Service.Job, router.ErrPermanent)
}

// readdress directs a call to the job with another UID. It is sent after that is committed, so that
// even after a crash the caller knows which job may have run it.
func (d *Dispatcher) readdress(c *call, r *attempt, uid string, edition abi.Edition) error {
	t := r.ticket
	if t.step.Number != 0 && edition.StrictOutcomes() { // a repair of the run must know too
		m := c.timer.Message
		m.Value, m.Ext = []byte(c.Service), functions.AppendExt(stepresult.AppendStep(nil, t.step.Run, t.step.Number, 0, 0), tags.Callee, []byte(uid))
		m.Ext = identity.Inherit(m.Ext, c.link)
		d.Queue.Append(&m)
	}
	c.Callee, t.unrecorded = uid, false
	d.sendAfterCommit(t)
	return d.save(t, c)
}
