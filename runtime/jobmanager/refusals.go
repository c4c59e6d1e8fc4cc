package jobmanager

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

func refusal(status int, kind, title, detail string) error {
	return &router.Problem{Type: kind, Title: title, Status: status, Detail: detail, Docs: "docs/errors.md#" + kind}
}

func isProblem(err error, kind string) bool {
	var p *router.Problem
	return errors.As(err, &p) && p.Type == kind
}

func unknownJob(name string) error {
	return refusal(http.StatusNotFound, "unknown-job", "no such job", fmt.Sprintf("job %q does not exist; see weir jobs", name))
}

func stopping(what string) error {
	return refusal(http.StatusServiceUnavailable, "stopping", "weir is stopping", what)
}

// canceling rejects a request that needs another checkpoint of a job that is being canceled.
func canceling() error {
	return refusal(http.StatusConflict, "deploy-in-progress", "the job is being canceled", "try again after it has stopped; see weir jobs")
}

// incompatible turns an incompatibility between two versions into an API error.
func incompatible(err error, old, next, running int) error {
	var states *functions.Incompatible
	if errors.As(err, &states) {
		return refusal(http.StatusConflict, "state-incompatible", "state type changed",
			fmt.Sprintf("%s; nothing was changed; version %d is still running", states.Between(old, next), running))
	}
	return refusal(http.StatusConflict, "job-incompatible", "incompatible job change", err.Error()+"; nothing was changed")
}
