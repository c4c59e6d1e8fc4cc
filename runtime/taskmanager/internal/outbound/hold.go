package outbound

import (
	"cmp"
	"fmt"

	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
	"github.com/weir-run/weir/runtime/taskmanager/internal/callreview"
)

// Holds reviews the calls after a restore, and has those that wait for an operator.
//
// A held call stays in the state, and its caller can cancel it. But its ticket is not among the
// Dispatcher's, so it holds back no input, watermark or replay, and does not keep the job awake.
// It only pauses timers; see Holds.pause.
type Holds struct {
	callreview.Report
	calls      *Dispatcher
	tickets    map[string]*ticket   // by entry key
	unanswered map[string][]*ticket // see PauseUnanswered
	unreviewed []*ticket            // wait for Settle
	restarted  []string             // the keys with a restartCause
	fired      map[string]int64     // see NoteFired
	lastResult map[string]int64     // see ResultFollows
	pausing    int64                // the calls that pause their keys
	noneInJob  bool                 // see InJob
}

// hold replaces the ticket of a call, which may still be in a line.
func (h *Holds) hold(t *ticket, c *call, reason replayplan.Reason) error {
	paused := h.detach(t)
	t = h.calls.newTicket(new(t.entry()), c)
	t.held, t.pauses = true, paused
	h.tickets[t.key] = t
	h.calls.steps.add(t, c)
	h.calls.tags.add(t, c)
	h.pause(t)
	h.calls.health.update(t, func(s *serviceHealth) { s.held++ })
	h.Scope.Changed() // the round of a replay may be waiting for it
	if c.Review.Held == "" {
		c.Review.Held, c.Review.HeldAt, c.Review.Cause = reason, h.Scope.Now, c.cause()
		c.Delivered = true // a release that drops the review reports an unknown outcome
	}
	m := &c.timer.Message
	return cmp.Or(h.calls.save(t, c), h.UpdateRun(m.Target, m.Key, c.cause(), func(r *sentcall.Run) { r.Held = true }))
}

// detach forgets a ticket without ending its call or its pause, which the next ticket takes over.
func (h *Holds) detach(t *ticket) (paused bool) {
	paused, t.pauses, t.release = t.pauses, false, nil
	h.calls.forget(t)
	return paused
}

func (h *Holds) unhold(t *ticket) {
	delete(h.tickets, t.key)
	h.calls.health.update(t, func(s *serviceHealth) { s.held-- })
}

// Decide carries out an operator's decision, and reports whether the call was held. name is its key in
// the state.
func (h *Holds) Decide(name []byte, decision *replayplan.CallDecision) (found bool, _ error) {
	t := h.tickets[string(name)]
	if t == nil {
		return false, nil
	}
	c, err := h.calls.load(t)
	if c == nil {
		return false, err
	}
	record := sentcall.Decided{Action: decision.Action, To: sentcall.Destination(h.Scope.Plan.Job.Service(c.Service)), At: h.Scope.Now}
	if decision.Action == replayplan.Complete {
		record.Status = decision.Status
	}
	if m := &c.timer.Message; identity.Dropped.In(c.link) {
		c.link = identity.Without(c.link, tags.Era)
		err = h.UpdateRun(m.Target, m.Key, c.cause(), func(r *sentcall.Run) { r.Dropped = decision.Action == replayplan.Drop })
	}
	if err := cmp.Or(err, h.recordDecision(c, record)); err != nil {
		return false, err
	}
	if h.Scope.Report.OriginalGone != 0 {
		c.link = identity.EraOfWait(identity.Waited(c.link) + h.Scope.Now - c.Review.HeldAt).Replace(c.link)
	}
	var r result
	switch decision.Action {
	case replayplan.Send:
		return true, h.allow(t, c)
	case replayplan.Complete:
		r.ServiceResponse = router.ServiceResponse{Status: decision.Status, Body: decision.Body}
		if decision.ContentType != "" {
			r.Header = [][2]string{{"content-type", decision.ContentType}}
		}
	default:
		r = failure(0, fmt.Sprintf("an operator has dropped the call to service %s after a restore; its outcome is unknown", c.Service))
		r.unknown, c.link = true, identity.Dropped.Replace(c.link)
	}
	flags := inputlog.Known
	if r.Status/100 != 2 {
		h.Unmake(t.key, t.earlier)
		flags |= inputlog.Failed
	}
	h.calls.noteStatus(t, c, r.Status)
	h.calls.keepFinished(string(c.timer.Token), flags)
	h.noteLate(t, c)
	h.calls.forget(t)
	h.calls.count(c, true)
	m := c.message(r)
	if h.calls.places.early(t) {
		h.ReportOvertaking(m, h.Scope.Now)
	}
	h.calls.Queue.Append(m)
	return true, h.calls.write(t, t.entry())
}

// allow sends a held call with a full set of attempts.
func (h *Holds) allow(t *ticket, c *call) error {
	paused := h.detach(t)
	c.Review = sentcall.Review{Restore: c.Review.Restore, Earlier: c.Review.Earlier, Allowed: h.Scope.Now}
	c.Attempts, c.LastError, c.Waiting, c.Earlier = 0, "", false, nil
	t = h.calls.track(new(t.entry()), c)
	t.pauses = paused
	h.pause(t)
	h.calls.keepCall(t, c)
	h.calls.sendAfterCommit(t)
	return h.calls.save(t, c)
}

// recordDecision adds a decision about c to the report.
func (h *Holds) recordDecision(c *call, decision sentcall.Decided) error {
	decision.Call = *c.describeKept(h.Scope.Plan.Job)
	decision.History = c.Review.Earlier
	return h.AddDecision(c.timer.Message.Target, c.timer.Message.Key, c.timer.Token, decision)
}

// PassCall takes an inputlog.Call or an inputlog.Result of the replay.
func (h *Holds) PassCall(e *inputlog.Entry) error {
	if h.calls.ticketOf(e.Message.Value) != nil {
		return nil
	}
	return h.Pass(e)
}
