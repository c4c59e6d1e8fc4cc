package effects

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/base/stacktrace"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/capture"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/sdk/abi"
)

// Fail parks a failed message for a retry, or dead-letters it after its last attempt. A terminal
// failure is the last attempt, whatever the retry policy.
func (a *Applier) Fail(m *functions.Message, cause string, terminal bool) error {
	if a.Chains().Failed(m, a.LastAttempt(m, terminal)) {
		a.Calls.Lost(m)
		return nil
	}
	if a.retryMigration(m) {
		return nil
	}
	a.CountFailure(m, cause)
	a.Tracer.Failed(m, cause)
	function := &a.Scope.Plan.Functions[m.Target]
	if m.Kind == functions.KindMigrate { // the values are unchanged, and the caller checks for remaining ones
		a.LogFailure(abi.LogError, m, "state migration failed", cause)
		a.Output.LogFailure("state migration failed", "address", output.Truncate(function.Name.String()+"/"+string(m.Key)), "cause", output.Truncate(stacktrace.Strip(cause)))
		a.Scope.Changed()
		return nil
	}
	m.Attempts++
	if !terminal && int(m.Attempts) < function.Retry.Attempts {
		r := &function.Retry
		wait := backoff.Delay(r.Backoff, r.MaxBackoff, int(m.Attempts))
		a.LogFailure(abi.LogWarn, m, "failed, will retry", cause)
		a.Capture.Current.End(capture.Retried)
		a.Queue.Park(m, a.Scope.Steady+max(wait.Milliseconds(), 1))
		return nil
	}
	a.Calls.Lost(m)
	a.Output.Input.Note(m, inputlog.Unfinished)
	a.reportDeadLetter(m, cause)
	name, _ := functions.UserAddress(function.Name, m.Key)
	if held.Caller(m) != nil { // no dead letter: a redrive could run after the workflow has compensated
		a.LogFailure(abi.LogError, m, "failed, error returned to the calling workflow", cause)
		return a.Answer(m, FailureAnswer(name.String(), m.Attempts, cause))
	}
	if held.FromJob(m) && !keyed.Redriven(m) && !inputlog.Acknowledged(m) { // likewise
		a.LogFailure(abi.LogError, m, "failed, error returned to the calling job", cause)
		return a.Answer(m, FailureAnswer(name.String(), m.Attempts, cause))
	}
	if m.Kind == functions.KindRequest {
		answer := FailureAnswer(name.String(), m.Attempts, cause)
		answer.Fuel = a.Fuel
		if err := a.Answer(m, answer); err != nil {
			return err
		}
	}
	return a.Output.DeadLetter(a.LetterOf(m, cause))
}

// LastAttempt reports whether Fail would give up on m.
func (a *Applier) LastAttempt(m *functions.Message, terminal bool) bool {
	return terminal || int(m.Attempts)+1 >= a.Scope.Plan.Functions[m.Target].Retry.Attempts
}

// DeadLetter is Fail for a message that must not run again.
func (a *Applier) DeadLetter(m *functions.Message, cause string) error { return a.Fail(m, cause, true) }

// CountFailure counts a failed attempt of m, and adds it to the key's timeline.
func (a *Applier) CountFailure(m *functions.Message, cause string) {
	a.Scope.Stats.Failures.Add(1)
	a.Meter.Failed(m.Target)
	a.Capture.Current.Failed(cause)
}

// Reject handles a terminal failure with the guest's code. It responds to a request, and returns
// false for any other message, which the caller must then fail.
func (a *Applier) Reject(m *functions.Message, code uint16, cause string) (answered bool, err error) {
	if !held.AwaitsReply(m) || keyed.Redriven(m) || inputlog.Acknowledged(m) {
		if code != abi.CodeValue { // the client did not write the message that cannot be decoded
			a.ReportFailure(m, *rejection(code, cause).Problem)
		}
		return false, nil
	}
	a.Tracer.Failed(m, cause)
	a.Capture.Current.Failed(cause)
	a.Capture.Current.End(capture.Rejected)
	a.LogFailure(abi.LogInfo, m, "request rejected", cause)
	answer := rejection(code, cause)
	answer.Fuel = a.Fuel
	if code != abi.CodeValue || held.Caller(m) != nil {
		return true, a.Answer(m, answer)
	}
	// This depends on no state. It is not stored, so the client can correct the body and retry.
	a.Output.NoteResponse(m, &answer)
	if r, ok := output.ReplyFor(m, answer); ok {
		a.Output.ReplyNow(r)
	}
	return true, nil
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

// LetterOf returns the letter from which a redrive can restore m.
func (a *Applier) LetterOf(m *functions.Message, cause string) *output.Letter {
	function := &a.Scope.Plan.Functions[m.Target]
	name, key := functions.UserAddress(function.Name, m.Key)
	letter := output.Letter{
		Topic: function.DeadLetter, Cluster: a.Scope.Plan.DeadLetterCluster, Key: key, Value: m.Value, Ext: output.Headers(m.Ext), Cause: cause, Where: output.Origin(m.Ext),
		Function: name.String(), Address: string(key), Attempts: int(m.Attempts), Kept: firings.KeptID(m) != 0, Message: new(*m), // a copy, so that m does not escape
		Idempotency: string(functions.Ext(m.Ext, functions.TagIdempotency)), ValueType: string(functions.Ext(m.Ext, functions.TagType)),
	}
	if functions.Ext(m.Ext, functions.TagTombstone) != nil {
		letter.Value = nil // an encoded message has an empty value instead
	}
	letter.Ext = output.WithEventTime(letter.Ext, m.Time)
	return &letter
}

// FailureAnswer is the response to a failed request. The cause is truncated because the response
// may be stored.
func FailureAnswer(function string, attempts uint8, cause string) router.Answer {
	cause = stacktrace.Strip(cause)
	return router.Answer{Status: http.StatusInternalServerError, Problem: &router.Problem{
		Type: "invocation-failed", Title: "the function failed", Status: http.StatusInternalServerError,
		Detail: fmt.Sprintf("%s failed after %d attempt(s), and none of its effects were applied: %s", function, attempts, cause[:min(len(cause), output.MaxCauseBytes)]),
		Docs:   "docs/reference/errors.md#invocation-failed",
	}}
}

// LogFailure writes a failed invocation to the job's log.
func (a *Applier) LogFailure(level int, m *functions.Message, outcome, cause string) {
	function, key := functions.UserAddress(a.Scope.Plan.Functions[m.Target].Name, m.Key)
	a.Output.LogToJob(level, function.String(), string(key), outcome, cause)
}
