package outbound

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
	"github.com/weir-run/weir/runtime/taskmanager/internal/callreview"
)

// This file collects what package callreview needs to decide whether a call is held.

// digestBytes is the part of a digest that covers the request. The UID of a called job follows it.
const digestBytes = 16

// unsentDigest matches no request.
var unsentDigest = []byte{0}

func (c *call) onlyReads() bool { return c.Method == http.MethodGet || c.Method == http.MethodHead }

// replayed reports whether a restore holds calls, and no new input has caused c.
func (h *Holds) replayed(c *call) bool {
	s := h.Scope
	return s.Era != "" && !s.Era.In(c.link) && s.Report.Holds(s.Now-identity.Waited(c.link))
}

// eraForCallee returns the Era of the request in a called job, or "" if it is new input there. That job
// may be from the same backup, and must then hold the calls that its original has made for this one.
func (h *Holds) eraForCallee(c *call) identity.Era {
	s, waited := h.Scope, identity.Waited(c.link)
	repeats := h.replayed(c) || s.Report.MayRepeat(s.Now-waited)
	if s.Report.OriginalGone == 0 || s.Era.In(c.link) || !repeats {
		return ""
	}
	return identity.EraOfWait(max(waited, 1))
}

// needsReview reports whether a call may have to be held.
func (h *Holds) needsReview(c *call) bool {
	return !c.onlyReads() && c.Parts == 0 && (c.Review.Held != "" || h.replayed(c) || identity.Dropped.In(c.link))
}

// keyMemory returns how long a call may be retried after an attempt with an unknown outcome, or 0 if
// that is not limited. Another job keeps a key until its caller releases it.
func (h *Holds) keyMemory(c *call) time.Duration {
	job := h.Scope.Plan.Job
	if s := job.Service(c.Service); s != nil && s.Job == "" && s.RemembersKeys > 0 && !c.onlyReads() && rules.RetriesRespectKeyMemory.In(job) {
		return max(s.RemembersKeys-s.Timeout, 1)
	}
	return 0
}

// review holds a call unless it may be sent now. It runs before every attempt, because a service can
// forget a key between two of them.
func (h *Holds) review(t *ticket, c *call) (isHeld bool, _ error) {
	if isHeld, err := h.reviewRepeat(t, c); isHeld || err != nil {
		return isHeld, err
	}
	if isHeld, err := h.reviewListed(t, c); isHeld || err != nil {
		return isHeld, err
	}
	firstUse, mayHaveActed := cmp.Or(c.Review.Allowed, c.Made), t.unrecorded || c.Attempts > 0 && !c.Refused
	if c.Review.Allowed == 0 && len(c.Review.Earlier) > 0 { // the acknowledgement of a report ends only reviewRepeat
		firstUse, mayHaveActed = c.Review.Earlier[0].At, true
	}
	if !mayHaveActed || firstUse == 0 || c.Parts > 0 {
		return false, nil
	}
	if memory := h.keyMemory(c); memory == 0 || h.Scope.Now < firstUse+memory.Milliseconds() {
		return false, nil
	}
	c.Review.Allowed = 0
	return true, h.hold(t, c, replayplan.Forgotten)
}

// reviewRepeat holds a call that may repeat one from before a restore.
func (h *Holds) reviewRepeat(t *ticket, c *call) (isHeld bool, _ error) {
	if !h.needsReview(c) {
		return false, nil
	}
	first := h.replayed(c) && c.Review.Restore != h.calls.RestoredAt
	if first {
		if err := h.compare(t, c); err != nil {
			return false, err
		}
	}
	if reason := h.attempt(c).ReasonToHold(); reason != "" {
		return true, h.hold(t, c, reason)
	}
	h.pauseRepeat(t)
	if !first {
		return false, nil
	}
	for _, s := range c.Review.Earlier { // the call may have had an effect before this decision too
		if s.By == replayplan.ByOperator {
			if err := h.recordDecision(c, sentcall.Decided{Action: replayplan.Send, To: s.To, At: s.At}); err != nil {
				return false, err
			}
		}
	}
	return false, h.calls.save(t, c)
}

// reviewListed holds a call that an acknowledged report lists as no longer made. Replayed work can
// still make it, as after an event-time timer, or when an operator resumes a run.
func (h *Holds) reviewListed(t *ticket, c *call) (isHeld bool, _ error) {
	s := h.Scope
	if s.Report.Expires <= s.Now || s.Era.In(c.link) || c.onlyReads() || c.Attempts > 0 || c.Review.Restore == h.calls.RestoredAt {
		return false, nil
	}
	listed, err := h.Lists([]byte(t.key), c.describeKept(s.Plan.Job))
	if !listed || err != nil {
		return false, err
	}
	if err := h.compare(t, c); err != nil {
		return false, err
	}
	if reason := h.attempt(c).ReasonToHold(); reason != "" {
		return true, h.hold(t, c, reason)
	}
	return false, h.calls.save(t, c)
}

// compare adds what is known about the identical call from before the restore. It discards decisions,
// because the call may have been sent since the restore point.
func (h *Holds) compare(t *ticket, c *call) error {
	r := &c.Review
	known := r.Earlier
	if t.restored && r.Held == "" && !t.recognized { // it was pending at the restore point
		known = known.With(sentcall.Send{At: t.send.At, By: t.send.By, Outcome: replayplan.CallUnknown})
	}
	known, err := h.Take([]byte(t.key), known)
	if len(known) > len(r.Earlier) || known.Result().Outcome != r.Earlier.Result().Outcome {
		r.Held = ""
	}
	r.Earlier, r.Restore, r.Allowed = known, h.calls.RestoredAt, 0
	t.recall(c)
	return err
}

// attempt describes the next request of a call.
func (h *Holds) attempt(c *call) callreview.Attempt {
	job := h.Scope.Plan.Job
	a := callreview.Attempt{Review: c.Review, AfterDrop: identity.Dropped.In(c.link), Service: job.Service(c.Service), Now: h.Scope.Now}
	a.Unrecorded = h.Scope.Report.OriginalGone != 0
	if a.Service != nil {
		a.Digest = c.digest(job, a.Service)
	}
	return a
}

// repeatFailed reports whether a call must be held because its repetition has not returned the earlier
// success. It does not wait for the last retry if the pending calls have stopped the replay.
func (h *Holds) repeatFailed(c *call, status int, retry bool) bool {
	return h.needsReview(c) && c.Review.Allowed == 0 && (c.LastError != "" || status >= http.StatusBadRequest) &&
		(!retry || h.calls.Bytes() >= PendingLimit)
}

// digest identifies a request together with its destination. The idempotency key does not cover the
// service's settings, and with replayIgnoresBody need not cover the body.
func (c *call) digest(job *functions.Job, service *functions.Service) []byte {
	r := c.request(job, service)
	slices.SortStableFunc(r.Header, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
	head, _ := json.Marshal([]any{service.URL, service.Job, service.Headers, r.Method, r.Path, r.Header, r.IdempotencyKey}) // only strings
	sum := sha256.New()
	sum.Write(head)
	sum.Write(r.Body)
	return append(sum.Sum(nil)[:digestBytes], c.Callee...)
}

// cause identifies the run that has made a call, or its place among the calls of an invocation.
func (c *call) cause() []byte {
	if step, ok := held.StepIn(c.link); ok {
		return sentcall.RunCause(step.Run)
	}
	return functions.Ext(c.link, tags.Origin)
}

// describe returns a call as the input log and the report keep it.
func (c *call) describe() *sentcall.Call {
	body := c.timer.Message.Value
	return &sentcall.Call{
		Service: c.Service, Method: c.Method, Path: c.Path, OwnKey: sentcall.OwnKey(c.headers),
		Body: body[:min(len(body), sentcall.MaxBody)], Size: len(body), Cause: c.cause(),
	}
}

// describeKept is describe, less what the job must not keep.
func (c *call) describeKept(job *functions.Job) *sentcall.Call {
	sent := c.describe()
	if len(job.OmitRequests) > 0 { // the call may pass on a password from such a request
		sent.Path, _, _ = strings.Cut(sent.Path, "?")
		sent.Body = nil
	}
	return sent
}

// recall gives a ticket the earlier outcome in its call's review, which outlasts the replay.
func (t *ticket) recall(c *call) {
	r := &c.Review
	t.send.At, t.send.By = cmp.Or(r.Allowed, c.Made), ""
	if r.Allowed != 0 {
		t.send.By = replayplan.ByOperator
	}
	if len(r.Earlier) == 0 {
		return
	}
	result := r.Earlier.Result()
	if t.first.Place == 0 {
		t.first.Outcome = inputlog.Outcome{Status: uint16(result.Status), Known: result.Outcome != replayplan.CallUnknown}
		t.first.Failed = result.Outcome == replayplan.CallFailed
	}
	t.replayed, t.recognized = true, r.Allowed == 0 && result.Outcome == replayplan.CallSucceeded
	if result.Outcome != replayplan.CallFailed {
		t.earlier = c.describe()
		t.earlier.Body, t.earlier.History = nil, r.Earlier
	}
}

// ReviewNew reviews the calls that this turn has made or restored. Until the end of the turn, their
// entries may be among an invocation's writes.
func (h *Holds) ReviewNew() error {
	for len(h.unreviewed) > 0 {
		t := shift(&h.unreviewed)
		c, err := h.calls.load(t)
		if c != nil {
			var isHeld bool
			isHeld, err = h.review(t, c)
			if !isHeld && !t.restored {
				h.calls.sendAfterCommit(t)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
