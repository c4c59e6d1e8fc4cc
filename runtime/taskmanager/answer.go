package taskmanager

import (
	"fmt"
	"net/http"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/internal/stacktrace"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
)

const (
	statusOK        = http.StatusOK
	statusNoContent = http.StatusNoContent
)

// answer holds the answer to a request, and keeps it in the state for retries when the request has an Idempotency-Key.
func (t *task) answer(m *functions.Message, answer router.Answer) error {
	if key := functions.Ext(m.Ext, functions.TagIdempotency); key != nil && !planted.Is(planted.IdempotencyOutsideTheEpoch) {
		if err := t.state.SaveAnswer(m, key, &answer); err != nil {
			return err
		}
	}
	t.output.Reply(m, answer)
	return nil
}

// failureAnswer cuts the cause as dead letters do: a guest wrote it, and the answer may be kept in the state.
func failureAnswer(function string, attempts uint8, cause string) router.Answer {
	cause = stacktrace.Strip(cause)
	return router.Answer{Status: http.StatusInternalServerError, Problem: &router.Problem{
		Type: "invocation-failed", Title: "the function failed", Status: http.StatusInternalServerError,
		Detail: fmt.Sprintf("%s failed in %d attempts, and nothing of it applied: %s", function, attempts, cause[:min(len(cause), output.MaxCauseBytes)]),
		Docs:   "docs/errors.md#invocation-failed",
	}}
}
