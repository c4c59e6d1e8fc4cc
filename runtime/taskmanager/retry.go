package taskmanager

import (
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/stacktrace"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
)

// idleWait is how long a task with nothing due sleeps: it is woken by events, so any long time does.
const idleWait = time.Hour

// fail decides what becomes of a message whose invocation failed: another attempt later, or the dead-letter topic.
func (t *task) fail(m *functions.Message, cause string) error {
	t.scope.Stats.Failures.Add(1)
	t.meter.Failed(m.Target)
	t.tracer.Failed(m, cause)
	function := &t.scope.Plan.Functions[m.Target]
	if m.Kind == functions.KindMigrate { // the values stay as they were, and whoever asked looks for what is left
		t.output.LogFailure("state is not migrated", "address", output.Truncate(function.Name.String()+"/"+string(m.Key)), "cause", output.Truncate(stacktrace.Strip(cause)))
		t.scope.Changed()
		return nil
	}
	m.Attempts++
	if int(m.Attempts) < function.Retry.Attempts {
		wait := function.Retry.Backoff << (m.Attempts - 1)
		if wait > function.Retry.MaxBackoff || wait <= 0 {
			wait = function.Retry.MaxBackoff
		}
		t.queue.Park(m, t.scope.Steady+max(wait.Milliseconds(), 1))
		return nil
	}
	text := cause
	if m.Kind == functions.KindRequest {
		answer := failureAnswer(function.Name.String(), m.Attempts, text)
		answer.Fuel = t.share
		if err := t.answer(m, answer); err != nil {
			return err
		}
	}
	letter := output.Letter{
		Topic: function.DeadLetter, Cluster: t.scope.Plan.DeadLetterCluster, Key: m.Key, Value: m.Value, Ext: output.Headers(m.Ext), Cause: text, Where: origin(m.Ext),
		Function: function.Name.String(), Address: string(m.Key), Attempts: int(m.Attempts),
		Idempotency: string(functions.Ext(m.Ext, functions.TagIdempotency)), ValueType: string(functions.Ext(m.Ext, functions.TagType)),
	}
	if functions.Ext(m.Ext, functions.TagTombstone) != nil {
		letter.Value = nil // an encoded message has an empty value instead
	}
	return t.output.DeadLetter(&letter)
}
