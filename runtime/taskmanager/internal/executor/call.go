package executor

import (
	"cmp"
	"fmt"
	"net/http"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/backoff"
	"github.com/weir-run/weir/internal/stacktrace"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// invocation is a batch with everything that lives from prepare to apply.
type invocation struct {
	batch.Batch
	entries  []statestore.Entry // the states that were read, group by group
	states   int                // total size of their values
	renewals renewals
	encoder  abi.Batch
	result   abi.Result
	run      [batch.MaxMessages]abi.Single // scratch for applyRun
}

// request is the input of a guest call. Its bytes belong to the invocation.
type request struct {
	module int
	input  []byte
	now    int64
	seed   uint64
}

// response is the outcome of a guest call.
type response struct {
	output []byte // valid until the instance is called again or closed
	fuel   int64
	err    error // the guest trapped; this fails messages, not the task
}

// callModule runs all messages in a module's batch.
func (x *Executor) callModule(i int) error {
	x.scope.Worked = true
	if x.scope.Plan.HasWorkflows {
		if err := workflowsOf(x).extract(i); err != nil || x.batches[i].Len == 0 {
			return err
		}
	}
	if x.scope.Plan.HasWindows {
		return x.Windows().Run(i)
	}
	return x.callBatch(i)
}

// callBatch runs a module's batch as it is, and then the messages that must run again.
func (x *Executor) callBatch(i int) error {
	b := &x.batches[i]
	x.Heat.Add(b.Messages[:b.Len], x.scope.Now)
	if x.scope.Watermarks != nil {
		countLate(x.scope, &b.Batch)
	}
	var err error
	switch {
	case x.Remote != nil && x.scope.Plan.Job.Modules[i].Remote():
		return x.callRemote(b)
	case b.Isolated:
		x.leaveAll(b)
	case x.meter.WantsSplit(&b.Batch):
		err = x.callPerFunction(i, b)
	default:
		err = x.call(i, b)
	}
	if err != nil {
		return err
	}
	return x.runLeftovers(i)
}

// call prepares, invokes and applies one batch. Messages that must run again go to leftovers.
func (x *Executor) call(module int, b *invocation) error {
	if x.Capture.Active() && mustCapture(x, b) {
		return callCaptured(x, module, b)
	}
	p, err := x.prepare(module, b)
	switch {
	case err != nil:
		return err
	case p.split:
		return x.callParts(module, b)
	case p.refused != "":
		x.applier.fuel = 0
		return x.refuse(b, p.refused)
	}
	if x.tracer != nil {
		x.tracer.Begin(&b.Batch)
		defer x.tracer.End()
	}
	x.scope.Stats.Invocations.Add(uint64(b.Len))
	res, err := x.runner.invoke(&b.Batch, p.request)
	if err != nil {
		return err
	}
	return x.apply(module, b, res)
}

// leaveAll sets all messages of a batch aside, to run one by one.
func (x *Executor) leaveAll(b *invocation) {
	for i := range b.NumGroups {
		x.leave(b, b.Groups[i].First)
	}
}

// leave sets a message and the rest of its group aside, to run one by one.
func (x *Executor) leave(b *invocation, first int16) {
	for i := first; i >= 0; i = b.Next[i] {
		x.tracer.Failed(&b.Messages[i], "another message in the batch failed; retrying this one separately")
		x.leftovers = append(x.leftovers, b.Messages[i])
	}
}

// runLeftovers runs the leftovers one by one, so that only the message at fault fails.
func (x *Executor) runLeftovers(module int) error {
	b := &x.batches[module]
	for i := 0; i < len(x.leftovers); i++ {
		m := x.leftovers[i]
		if x.queue.ParkIfBlocked(&m) {
			uncountLate(x.scope, &m)
			continue
		}
		b.Reset()
		b.Add(&m, functions.Hash(m.Key))
		if err := x.call(module, b); err != nil {
			return err
		}
	}
	clear(x.leftovers)
	x.leftovers = x.leftovers[:0]
	return nil
}

// refuse abandons a batch. A single message fails; several run again one by one.
func (x *Executor) refuse(b *invocation, cause string) error {
	if b.Len == 1 {
		return x.fail(&b.Messages[0], cause)
	}
	x.leaveAll(b)
	return nil
}

// fail parks a failed message for a retry, or dead-letters it after its last attempt.
func (x *Executor) fail(m *functions.Message, cause string) error {
	return x.failAttempt(m, cause, false)
}

// failAttempt is fail, but a terminal failure is the last attempt whatever the retry policy.
func (x *Executor) failAttempt(m *functions.Message, cause string, terminal bool) error {
	if x.scope.Plan.HasWindows {
		if ignore, err := x.Windows().Failed(m, terminal); ignore || err != nil {
			return err
		}
	}
	x.scope.Stats.Failures.Add(1)
	x.meter.Failed(m.Target)
	x.tracer.Failed(m, cause)
	x.applier.captured.Failed(cause)
	function := &x.scope.Plan.Functions[m.Target]
	if m.Kind == functions.KindMigrate { // the values are unchanged, and the caller checks for remaining ones
		x.logFailure(abi.LogError, m, "state migration failed", cause)
		x.output.LogFailure("state migration failed", "address", output.Truncate(function.Name.String()+"/"+string(m.Key)), "cause", output.Truncate(stacktrace.Strip(cause)))
		x.scope.Changed()
		return nil
	}
	m.Attempts++
	if !terminal && int(m.Attempts) < function.Retry.Attempts {
		r := &function.Retry
		wait := backoff.Delay(cmp.Or(r.Backoff, r.MaxBackoff), r.MaxBackoff, int(m.Attempts))
		x.logFailure(abi.LogWarn, m, "failed, will retry", cause)
		x.queue.Park(m, x.scope.Steady+max(wait.Milliseconds(), 1))
		return nil
	}
	x.applier.reportDeadLetter(m, cause)
	name, _ := functions.UserAddress(function.Name, m.Key)
	if held.Caller(m) != nil { // no dead letter: a redrive could run after the workflow has compensated
		x.logFailure(abi.LogError, m, "failed, error returned to the calling workflow", cause)
		return x.applier.answer(m, failureAnswer(name.String(), m.Attempts, cause))
	}
	if m.Kind == functions.KindRequest {
		answer := failureAnswer(name.String(), m.Attempts, cause)
		answer.Fuel = x.applier.fuel
		if err := x.applier.answer(m, answer); err != nil {
			return err
		}
	}
	return x.output.DeadLetter(x.letterOf(m, cause))
}

// letterOf returns the letter from which a redrive can restore m.
func (x *Executor) letterOf(m *functions.Message, cause string) *output.Letter {
	function := &x.scope.Plan.Functions[m.Target]
	name, key := functions.UserAddress(function.Name, m.Key)
	letter := output.Letter{
		Topic: function.DeadLetter, Cluster: x.scope.Plan.DeadLetterCluster, Key: key, Value: m.Value, Ext: output.Headers(m.Ext), Cause: cause, Where: output.Origin(m.Ext),
		Function: name.String(), Address: string(key), Attempts: int(m.Attempts), Kept: firings.KeptID(m) != 0, Message: new(*m), // a copy, so that m does not escape
		Idempotency: string(functions.Ext(m.Ext, functions.TagIdempotency)), ValueType: string(functions.Ext(m.Ext, functions.TagType)),
	}
	if functions.Ext(m.Ext, functions.TagTombstone) != nil {
		letter.Value = nil // an encoded message has an empty value instead
	}
	letter.Ext = output.WithEventTime(letter.Ext, m.Time)
	return &letter
}

// failureAnswer is the response to a failed request. The cause is truncated because the response
// may be stored.
func failureAnswer(function string, attempts uint8, cause string) router.Answer {
	cause = stacktrace.Strip(cause)
	return router.Answer{Status: http.StatusInternalServerError, Problem: &router.Problem{
		Type: "invocation-failed", Title: "the function failed", Status: http.StatusInternalServerError,
		Detail: fmt.Sprintf("%s failed after %d attempt(s), and none of its effects were applied: %s", function, attempts, cause[:min(len(cause), output.MaxCauseBytes)]),
		Docs:   "docs/errors.md#invocation-failed",
	}}
}
