package weir

import (
	"errors"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// unreadSignal is a signal that a branch took, typically after it lost a race. The branch made no step with it,
// and returned while nothing waited for it. The signal stays delivered, except as in workflowRun.reclaim.
type unreadSignal struct {
	branch   *pending
	wait     *pending
	partial  bool   // the branch has not returned, but holds the signal in All
	steps    uint32 // of the run, at that time
	hasValue bool   // a branch without a result has probably stored the signal
}

// noteReturn must be called before a branch completes.
func (r *workflowRun) noteReturn(branch *pending, value any) {
	if branch.err != nil && !errors.Is(branch.err, ErrCancelled) {
		r.unseen = append(r.unseen, branch)
	}
	if len(branch.waiters) == 0 && r.unusedSignal != nil {
		r.unread = append(r.unread, unreadSignal{branch, r.unusedSignal, false, r.steps, branch.err != nil || value != nil && value != struct{}{}})
	}
}

// notePartial watches a wait that the running branch has passed to All, until done is called.
func (r *workflowRun) notePartial(wait *pending) (done func()) {
	u := unreadSignal{r.running.future, wait, true, r.steps, true}
	r.unread = append(r.unread, u)
	return func() { r.unread = slices.DeleteFunc(r.unread, func(other unreadSignal) bool { return other == u }) }
}

// checkUnread reports the unread signals that the run waits for again, and all others if it has ended.
func (r *workflowRun) checkUnread() {
	r.unread = slices.DeleteFunc(r.unread, func(u unreadSignal) bool {
		if u.partial && (u.wait.order == 0 || u.wait.err != nil || !u.branch.raced || len(u.branch.waiters) > 0) {
			return false
		}
		next := slices.IndexFunc(r.open, func(p *pending) bool {
			return p.kind == abi.RecordWait && p.step > u.steps && p.name == u.wait.name
		})
		if !r.continuing && !r.ended && (!u.branch.raced || next < 0) {
			return false
		}
		text := "signal " + quoted(u.wait.name) + " went to a weir.Go branch whose result nothing has read; " +
			"await that future before you wait again or continue as new, or pass weir.Signal itself to Race"
		if !r.edition.KeepsSeenSignals() {
			r.reclaim(u, next, text)
		} else if u.hasValue {
			r.warn(text)
		}
		return true
	})
}
