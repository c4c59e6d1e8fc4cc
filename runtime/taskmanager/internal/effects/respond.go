package effects

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stepresult"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/sdk/abi"
)

const (
	maxResponseHeaderBytes = 16 << 10
	// maxHeldBytes limits a held response, which is stored once for each waiting request.
	maxHeldBytes = 1 << 20
)

// checkResponse validates a Reply, Respond, Hold or Complete op.
func checkResponse(op *abi.Op) error {
	limit := MaxSentBytes
	if op.Kind == abi.Hold || op.Kind == abi.Complete {
		if len(op.Topic) == 0 || len(op.Topic) > abi.MaxToken {
			return fmt.Errorf("the token of a held reply has %d bytes; it must have 1 to %d", len(op.Topic), abi.MaxToken)
		}
		limit = maxHeldBytes
	}
	switch status := statusOf(op); {
	case len(op.Value) > limit:
		return fmt.Errorf("reply of %d bytes is larger than the limit of %d", len(op.Value), limit)
	case len(op.Ext) > maxResponseHeaderBytes:
		return fmt.Errorf("response headers of %d bytes are larger than the limit of %d", len(op.Ext), maxResponseHeaderBytes)
	case status < 200 || status > 599:
		return fmt.Errorf("response status %d is not between 200 and 599", status)
	case len(op.Value) > 0 && (status == http.StatusNoContent || status == http.StatusNotModified):
		return fmt.Errorf("a response with status %d cannot have a body", status)
	}
	for name, value := range functions.HTTPHeaders(op.Ext) {
		if err := functions.CheckHeader(string(name), string(value)); err != nil {
			return fmt.Errorf("response: %w", err)
		}
		if lower := strings.ToLower(string(name)); strings.HasPrefix(lower, "weir-") || lower == "x-content-type-options" {
			return fmt.Errorf("response: header %s is managed by Weir", name)
		}
	}
	return nil
}

// statusOf returns the status of a response op, or 0 if it is not a number.
func statusOf(op *abi.Op) int {
	text := abi.PseudoHeader(op.Ext, abi.HeaderStatus)
	if text == nil {
		return http.StatusOK
	}
	status, _ := strconv.Atoi(string(text))
	return status
}

// responseOf copies a validated response out of the guest's memory.
func responseOf(op *abi.Op, fuel int64) router.Answer {
	answer := router.Answer{Status: statusOf(op), Body: append([]byte(nil), op.Value...), Fuel: fuel}
	for name, value := range functions.HTTPHeaders(op.Ext) {
		answer.Header = append(answer.Header, [2]string{strings.ToLower(string(name)), string(value)})
	}
	return answer
}

// respond applies a Reply, Respond or Hold op to the request m.
func (a *Applier) respond(m *functions.Message, op *Effect) error {
	if op.Kind != abi.Hold {
		return a.Answer(m, responseOf(&op.Op, a.Fuel))
	}
	accepted := router.Answer{Status: http.StatusAccepted, Fuel: a.Fuel}
	if keyed.Redriven(m) { // a redrive only waits for its own invocation
		return a.Answer(m, accepted)
	}
	link, _ := held.LinkOf(op.Link)
	link.Token = op.Topic
	switch ok, err := a.State.Hold(m, link); {
	case err != nil:
		return err
	case !ok && held.Caller(m) != nil:
		return a.Answer(m, router.Answer{Status: http.StatusTooManyRequests, Body: fmt.Appendf(nil,
			"the handler ran, but its reply cannot be held: too many workflow runs wait for the token %q (at most %d)", op.Topic, keyed.MaxCallers)})
	case !ok && held.FromJob(m) && waits(m):
		return a.Answer(m, router.Answer{Status: http.StatusTooManyRequests, Body: fmt.Appendf(nil,
			"the handler ran, but its reply cannot be held: too many calls wait for the token %q (at most %d)", op.Topic, keyed.MaxWaiters)})
	case !ok:
		return a.Answer(m, accepted)
	case !waits(m):
		a.Output.Reply(m, accepted)
	case held.FromJob(m):
		a.Output.Reply(m, held.Pending)
	}
	return nil
}

// waits reports whether the client of a request waits for a held response.
func waits(m *functions.Message) bool {
	return functions.Ext(m.Ext, functions.TagAsync) == nil && !keyed.Redriven(m)
}

// complete responds to the requests that wait for a token at the address of m.
func (a *Applier) complete(m *functions.Message, op *abi.Op) error {
	answer := responseOf(op, 0)
	clients, err := a.State.Complete(m, op.Topic, answer)
	a.replyToAll(clients, answer)
	return err
}

func (a *Applier) replyToAll(correlations []uint64, answer router.Answer) {
	for _, correlation := range correlations {
		a.Output.ReplyAtCommit(output.Reply{Correlation: correlation, Answer: answer})
	}
}

// Answer responds to a request at the next commit, and stores the response if the request has an
// Idempotency-Key. A workflow's call gets its response at once.
func (a *Applier) Answer(m *functions.Message, answer router.Answer) error {
	if caller := held.Caller(m); caller != nil {
		a.answerCaller(m, caller, answer)
		return nil
	}
	a.reportLateOutput(m, &answer)
	if key := functions.Ext(m.Ext, functions.TagIdempotency); key != nil {
		if err := a.State.SaveAnswer(m, key, &answer); err != nil {
			return err
		}
	}
	a.Output.Reply(m, answer)
	return nil
}

// answerCaller sends a response from the address of m to a return address.
func (a *Applier) answerCaller(m *functions.Message, caller []byte, answer router.Answer) {
	result := stepresult.FromAnswer(&answer)
	a.Resolve(m, caller, &result)
}

// Resolve sends the result of a workflow's step from the address of m to a return address.
func (a *Applier) Resolve(m *functions.Message, caller []byte, result *abi.Record) {
	out, ok := stepresult.Message(m, caller, result, a.ext[:0])
	if !ok {
		a.Output.LogFailure("cannot deliver the result of a workflow's call, because its return address is corrupt")
		return
	}
	out.Ext = a.Scope.CatchUp.Inherit(identity.Inherit(a.appendWriter(out.Ext, m), m.Ext), m.Ext)
	out.Ext = a.InheritSent(a.AppendTrail(out.Ext, m, out.Key, false), m)
	if a.Scope.BackdatesRuns() {
		out.Ext = a.Scope.FirstRun(m).Append(out.Ext)
	}
	if a.ext = out.Ext; a.Tracer != nil {
		out.Ext = a.Tracer.Sent(m, out.Ext)
	}
	a.Scope.Changed()
	a.Deliver(&out)
}

// Deduplicate reports whether a request must not run now. It replays the stored response to a
// repeated Idempotency-Key, and requeues a request whose original is in the same batch.
func (a *Applier) Deduplicate(batched []functions.Message, m *functions.Message) (bool, error) {
	key := functions.Ext(m.Ext, functions.TagIdempotency)
	if key == nil {
		return false, nil
	}
	for i := range batched {
		if keyed.SameRequest(&batched[i], m) {
			a.Queue.Append(m)
			return true, nil
		}
	}
	answer, err := a.State.Answer(m, key)
	if err != nil || answer.Status == 0 {
		return false, err
	}
	if keyed.Redriven(m) && answer.Problem != nil {
		return false, nil // the redrive of a failed request runs again
	}
	a.Output.Input.Void(m, inputlog.Duplicate)
	fromJob := held.FromJob(m)
	if answer.Held != nil && waits(m) {
		if !fromJob {
			return true, a.State.Rejoin(m, key)
		}
		if r, ok := output.ReplyFor(m, held.Pending); ok { // it promises nothing, so it needs no commit
			a.Output.ReplyNow(r)
		}
	} else {
		answer.Replayed = true
		a.Output.Reply(m, answer)
	}
	if fromJob { // a restore or a repair may have revived a released call
		return true, a.State.Pin(m, true)
	}
	return true, nil
}
