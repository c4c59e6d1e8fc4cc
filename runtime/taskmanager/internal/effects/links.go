package effects

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/sdk/abi"
)

// This file follows the messages that a held request causes, so that its client learns of their
// failure. Package held explains the method.

// awaitedDelay is the delay, in milliseconds, below which a timer fires before the client times out.
const awaitedDelay = 30_000

// maxFailureBytes limits the detail of a failure, which is stored in its token's list of waiters.
const maxFailureBytes = 1 << 10

// MayLink reports whether m awaits a reply, or was caused by a held request, an end user, a stream
// or a replay without output.
func MayLink(m *functions.Message) bool {
	return m.Kind == functions.KindRequest || m.Kind == functions.KindSend && len(m.Ext) > 0 && isLinked(m.Ext)
}

func isLinked(ext []byte) bool {
	for tag := range functions.Exts(ext) {
		if tag == tags.Link || tag == tags.Caller || tag == functions.TagUser || tag == tags.Part || tag == tags.Quiet {
			return true
		}
	}
	return false
}

// awaited reports whether an effect gets credit. A timer with a token gets none, because cancelling
// it would lose the credit.
func (e *Effect) awaited() bool {
	return e.Kind == abi.Send || e.Kind == abi.Request && !outbound.IsCancel(&e.Op) || e.Kind == abi.Later && len(e.Topic) == 0 && e.Delay < awaitedDelay
}

// linkGroup links the staged effects of a group's successful messages.
func (a *Applier) linkGroup(b *batch.Batch, g *batch.Group, done int) {
	a.links = a.links[:0]
	at, end := g.First, 0
	for n := range done {
		start := end
		for end < len(a.staged) && a.staged[end].Message == n {
			end++
		}
		if m := &b.Messages[at]; MayLink(m) {
			a.link(m, a.staged[start:end])
		}
		at = b.Next[at]
	}
}

// link divides the credit of m among its effects, or returns it if none is awaited.
func (a *Applier) link(m *functions.Message, effects []Effect) {
	a.Calls.Handled(m)
	link, linked := held.LinkOf(m.Ext)
	var shares uint64
	for i := range effects {
		switch e := &effects[i]; {
		case e.awaited():
			shares++
		case e.Kind == abi.Hold && held.AwaitsReply(m) && !keyed.Redriven(m):
			a.lastRequest++
			link, linked = held.Link{Request: a.lastRequest, Credit: held.FullCredit, Function: m.Target, Key: m.Key, Token: e.Topic}, true
		case e.Kind == abi.Complete && m.Target == link.Function && bytes.Equal(m.Key, link.Key) && bytes.Equal(e.Topic, link.Token) && !held.AwaitsReply(m):
			return
		}
	}
	if !linked {
		return
	}
	if shares == 0 {
		if link.Credit > 0 && !held.AwaitsReply(m) {
			a.report(m, link, nil)
		}
		link.Credit = 0
	}
	left := link.Credit
	for i := range effects {
		e, part := &effects[i], link
		switch {
		case e.awaited():
			part.Credit = left / shares
			left, shares = left-part.Credit, shares-1
		case e.Kind == abi.Later || e.Kind == abi.At:
			part.Credit = 0
		case e.Kind != abi.Hold:
			continue
		}
		start := len(a.links)
		a.links = part.Append(a.links)
		e.Link = a.links[start:]
	}
}

// ReturnCredit returns the credit of m, which has had no effect that its request must wait for.
func (a *Applier) ReturnCredit(m *functions.Message) { a.link(m, nil) }

// report returns the credit of m to its request. failure is a router.Problem as JSON, or nil.
func (a *Applier) report(m *functions.Message, link held.Link, failure []byte) {
	a.ext = link.Append(a.ext[:0])
	a.Deliver(&functions.Message{
		Target: link.Function, Sender: functions.NoSender, Kind: functions.KindRead, Time: m.Time, Key: link.Key, Value: failure, Ext: a.ext,
	})
}

// ReportFailure reports the final failure of m to the held request that caused it, if any. It
// removes the link from m, so only the first call has an effect.
func (a *Applier) ReportFailure(m *functions.Message, problem router.Problem) {
	link, linked := held.LinkOf(m.Ext)
	if !linked {
		return
	}
	problem.Detail = problem.Detail[:min(len(problem.Detail), maxFailureBytes)]
	failure, err := json.Marshal(problem)
	if err != nil {
		panic("executor: encode problem: " + err.Error()) // only strings and a number
	}
	a.report(m, link, failure)
	var ext []byte
	for tag, value := range functions.Exts(m.Ext) {
		if tag != tags.Link {
			ext = functions.AppendExt(ext, tag, value)
		}
	}
	m.Ext = ext
}

// reportDeadLetter is ReportFailure for a failure without a status of its own.
func (a *Applier) reportDeadLetter(m *functions.Message, cause string) {
	if functions.Ext(m.Ext, tags.Link) == nil {
		return
	}
	function, _ := functions.UserAddress(a.Scope.Plan.Functions[m.Target].Name, m.Key)
	name := function.String()
	if handler := abi.PseudoHeader(m.Ext, abi.HeaderHandler); handler != nil {
		name += "#" + string(handler)
	}
	a.ReportFailure(m, *FailureAnswer("the request took effect, but its later step "+name, m.Attempts, cause).Problem)
}

// Settle handles a message that is held.IsReport.
func (a *Applier) Settle(m *functions.Message) error {
	if outbound.IsTrailNotice(m) {
		return a.Calls.Holds.TakeNotice(m)
	}
	var failure *router.Problem
	if len(m.Value) > 0 {
		if err := json.Unmarshal(m.Value, &failure); err != nil {
			return fmt.Errorf("decode the failure of a held request: %w", err)
		}
	}
	link, _ := held.LinkOf(m.Ext)
	answer, clients, err := a.State.Settle(link, failure)
	a.replyToAll(clients, answer)
	a.Scope.Worked = true
	a.Scope.Changed()
	return err
}
