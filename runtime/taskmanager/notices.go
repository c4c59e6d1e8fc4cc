package taskmanager

import (
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
)

// takeNotice handles a request that runs no function, and reports whether m is one.
func (t *task) takeNotice(m *functions.Message) (taken bool, err error) {
	if functions.Ext(m.Ext, router.TagRelease) != nil {
		if r, ok := output.ReplyFor(m, router.Answer{Status: http.StatusNoContent}); ok {
			t.output.ReplyNow(r)
		}
		t.keeper.KeepRequest(m)
		return true, t.state.Pin(m, false)
	}
	if cause := functions.Ext(m.Ext, router.TagRefused); cause != nil {
		t.keeper.KeepRequest(m)
		return true, t.keepRefusedEvent(m, string(cause))
	}
	if uid := functions.Ext(m.Ext, tags.Callee); uid != nil && string(uid) != t.worker.attempt.Job {
		return t.refuseWrongCallee(m, uid)
	}
	return false, nil
}

// refuseWrongCallee refuses a call that names another job, unless this job has its stored response
// because it started from that job's savepoint.
func (t *task) refuseWrongCallee(m *functions.Message, uid []byte) (refused bool, err error) {
	if len(uid) > 0 {
		stored, err := t.state.Answer(m, functions.Ext(m.Ext, functions.TagIdempotency))
		if err != nil || stored.Status != 0 {
			return err != nil, err
		}
	}
	if r, ok := output.ReplyFor(m, router.WrongCallee{UID: t.worker.attempt.Job}.Answer()); ok {
		t.output.ReplyNow(r)
	}
	return true, t.state.Trim()
}

// keepRefusedEvent makes a dead letter of a webhook's event, once for all of the sender's retries.
func (t *task) keepRefusedEvent(m *functions.Message, cause string) error {
	// A response under the event's own idempotency key would keep a retry or a redrive from running.
	marker := slices.Concat(functions.Ext(m.Ext, functions.TagIdempotency), []byte(" refused"))
	accepted := router.Answer{Status: http.StatusAccepted}
	t.output.Reply(m, accepted)
	if earlier, err := t.state.Answer(m, marker); err != nil || earlier.Status != 0 {
		return err
	}
	letter := t.executor.LetterOf(m, cause)
	if functions.Ext(m.Ext, functions.TagTimestamp) == nil { // it was not decoded, and its key names the webhook
		letter = &output.Letter{
			Topic: letter.Topic, Cluster: letter.Cluster, Idempotency: letter.Idempotency,
			Value: m.Value, Ext: output.Headers(m.Ext), Cause: cause, Where: "an event of " + letter.Address,
		}
	}
	if kept, err := t.output.KeepRefused(letter); err != nil || !kept {
		return err
	}
	return t.state.SaveAnswer(m, marker, &accepted)
}
