package taskmanager

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/internal/stacktrace"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/statestore"
)

const (
	statusOK        = http.StatusOK
	statusNoContent = http.StatusNoContent
)

// idempotencyTTL is how long an answer is kept for retries with the same Idempotency-Key: a day, as payment interfaces do.
const idempotencyTTL = 24 * time.Hour

// answer holds the answer to a request, and keeps it in the state for retries when the request has an Idempotency-Key.
func (t *task) answer(m *functions.Message, answer router.Answer) error {
	if key := functions.Ext(m.Ext, functions.TagIdempotency); key != nil && !planted.Is(planted.IdempotencyOutsideTheEpoch) {
		entry := t.idempotencyEntry(m, key)
		if redriven(m) {
			before, err := t.storedAnswer(entry)
			if err != nil {
				return err
			}
			answer.Redriven = before.Redriven + 1
		}
		entry.Present, entry.Value, entry.Expires = true, encodeAnswer(answer), t.scope.Now+idempotencyTTL.Milliseconds()
		if redriven(m) {
			entry.Expires = 0 // its letter stays in the dead-letter topic for as long as its owner likes
		}
		if err := t.state.Write([]statestore.Entry{entry}); err != nil {
			return fmt.Errorf("keep the answer to a request: %w", err)
		}
		t.scope.Changed()
	}
	t.output.Reply(m, answer)
	return nil
}

func redriven(m *functions.Message) bool { return functions.Ext(m.Ext, functions.TagRedrive) != nil }

// encodeAnswer writes an answer for the state; JSON, as it is rare and read by people who debug.
func encodeAnswer(answer router.Answer) []byte {
	b, err := json.Marshal(answer)
	if err != nil {
		panic(fmt.Sprintf("taskmanager: encode answer: %v", err))
	}
	return b
}

func decodeAnswer(b []byte) (router.Answer, error) {
	var answer router.Answer
	if err := json.Unmarshal(b, &answer); err != nil {
		return answer, fmt.Errorf("stored answer to a request: %w", err)
	}
	return answer, nil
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
