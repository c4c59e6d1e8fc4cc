package executor

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/stacktrace"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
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
	limit := maxSentBytes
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
func (a *applier) respond(m *functions.Message, op *effect) error {
	if op.Kind != abi.Hold {
		return a.answer(m, responseOf(&op.Op, a.fuel))
	}
	accepted := router.Answer{Status: http.StatusAccepted, Fuel: a.fuel}
	if keyed.Redriven(m) { // a redrive only waits for its own invocation
		return a.answer(m, accepted)
	}
	link, _ := held.LinkOf(op.link)
	link.Token = op.Topic
	switch ok, err := a.state.Hold(m, link); {
	case err != nil:
		return err
	case !ok && held.Caller(m) != nil:
		return a.answer(m, router.Answer{Status: http.StatusTooManyRequests, Body: fmt.Appendf(nil,
			"the handler ran, but its reply cannot be held: too many workflow runs wait for the token %q (at most %d)", op.Topic, keyed.MaxCallers)})
	case !ok:
		return a.answer(m, accepted)
	case !waits(m):
		a.output.Reply(m, accepted)
	}
	return nil
}

// waits reports whether the client of a request waits for a held response.
func waits(m *functions.Message) bool {
	return functions.Ext(m.Ext, functions.TagAsync) == nil && !keyed.Redriven(m)
}

// complete responds to the requests that wait for a token at the address of m.
func (a *applier) complete(m *functions.Message, op *abi.Op) error {
	answer := responseOf(op, 0)
	clients, err := a.state.Complete(m, op.Topic, answer)
	a.replyToAll(clients, answer)
	return err
}

func (a *applier) replyToAll(correlations []uint64, answer router.Answer) {
	for _, correlation := range correlations {
		a.output.ReplyAtCommit(output.Reply{Correlation: correlation, Answer: answer})
	}
}

// failWithCode handles a failure that the guest reported. A terminal failure is not retried: a
// request is rejected, and any other message becomes a dead letter.
func (x *Executor) failWithCode(m *functions.Message, code uint16, cause string) error {
	if abi.TerminalStatus(code) == 0 {
		return x.fail(m, cause)
	}
	if !held.AwaitsReply(m) || keyed.Redriven(m) {
		if code != abi.CodeValue { // the client did not write the message that cannot be decoded
			x.applier.reportFailure(m, *rejection(code, cause).Problem)
		}
		return x.failAttempt(m, cause, true)
	}
	x.tracer.Failed(m, cause)
	x.applier.captured.Failed(cause)
	x.logFailure(abi.LogInfo, m, "request rejected", cause)
	answer := rejection(code, cause)
	answer.Fuel = x.applier.fuel
	if code != abi.CodeValue || held.Caller(m) != nil {
		return x.applier.answer(m, answer)
	}
	// This depends on no state. It is not stored, so the client can correct the body and retry.
	if r, ok := output.ReplyFor(m, answer); ok {
		x.output.ReplyNow(r)
	}
	return nil
}

// rejection is the response to a request with a terminal failure.
func rejection(code uint16, cause string) router.Answer {
	cause, _, _ = strings.Cut(stacktrace.Strip(cause), "\n    at ") // a JavaScript stack
	problem := &router.Problem{
		Type: "request-rejected", Title: "the function rejected the request", Status: abi.TerminalStatus(code),
		Detail: cause[:min(len(cause), output.MaxCauseBytes)],
	}
	if code == abi.CodeValue {
		problem.Type, problem.Title = "bad-body", "the function cannot decode the request body"
	}
	return router.Answer{Status: problem.Status, Problem: problem}
}
