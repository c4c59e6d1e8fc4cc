package workflows

import (
	"net/http"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/sdk/abi"
)

// answerOf converts the result of a run, update or query to an HTTP response.
func answerOf(result *abi.Record) router.Answer {
	switch {
	case result.Kind == abi.RecordAnswer && result.Flags != 0:
		return problem(int(result.Status), "workflow-handler", "the update or query failed", string(result.Aux))
	case result.Flags&abi.FlagCancelled != 0:
		return problem(http.StatusConflict, "workflow-cancelled", "the workflow run was cancelled", string(result.Aux))
	case result.Flags&abi.FlagFailed != 0:
		return problem(int(result.Status), "workflow-failed", "the workflow run failed", string(result.Aux))
	}
	answer := router.Answer{Status: http.StatusOK, Body: append([]byte(nil), result.Value...)}
	for name, value := range functions.HTTPHeaders(result.Ext) {
		answer.Header = append(answer.Header, [2]string{strings.ToLower(string(name)), string(value)})
	}
	return answer
}

func problem(status int, kind, title, detail string) router.Answer {
	return router.Answer{Status: status, Problem: &router.Problem{Type: kind, Title: title, Status: status, Detail: detail}}
}

// appendVisible appends the extensions of a start or a signal that the workflow can read, and its writer.
func appendVisible(to, ext []byte) []byte {
	for tag, value := range functions.Exts(ext) {
		name, _, _ := functions.SplitHeader(value)
		if tag == functions.TagHeader && string(name) != abi.HeaderHandler || tag == functions.TagType || tag == functions.TagCoordinates || tag == functions.TagTombstone || tag == tags.Writer {
			to = functions.AppendExt(to, tag, value)
		}
	}
	return to
}
