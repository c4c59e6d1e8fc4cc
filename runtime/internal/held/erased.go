package held

import (
	"bytes"
	"net/http"

	"github.com/weir-run/weir/router"
)

// Gone is the result of a request or step that reached an erased key.
var Gone = router.Answer{Status: http.StatusGone, Problem: &router.Problem{
	Type: "key-erased", Title: "the key was erased", Status: http.StatusGone,
	Detail: "a key that this request reached was erased; the request has no result and will not run again",
}}

// Dropped is the result of a request or step whose message an operator has dropped.
var Dropped = router.Answer{Status: http.StatusGone, Problem: &router.Problem{
	Type: "message-dropped", Title: "the message was dropped", Status: http.StatusGone,
	Detail: "a pending message was dropped with weir messages drop, and will not run",
}}

// Erased returns the marker that replaces the response with a name.
func Erased(name []byte) router.Answer { return Marker(name, &Gone) }

// Marker returns the response to store under a name for a request that has ended with gone.
func Marker(name []byte, gone *router.Answer) router.Answer {
	if bytes.HasPrefix(name, []byte(router.WebhookPrefix)) { // a sender may disable an endpoint that returns 410
		return router.Answer{Status: http.StatusAccepted}
	}
	return *gone
}

// IsErased reports whether the response with a name is equivalent to the marker of an erasure or a drop.
func IsErased(name []byte, a *router.Answer) bool {
	if a.Problem != nil {
		return a.Problem.Type == Gone.Problem.Type || a.Problem.Type == Dropped.Problem.Type
	}
	return a.Status == Erased(name).Status && a.Held == nil && len(a.Body) == 0
}
