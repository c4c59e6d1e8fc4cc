package router

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/base/tags"
)

const (
	// JobPrefix starts the Policy and the idempotency key of a call from another job. A client can set
	// neither; see WebhookPrefix.
	JobPrefix = "job\t"
	// TagRelease marks a call that runs nothing. It reports that the calling job will not repeat the
	// idempotency key, so that the stored response may expire.
	TagRelease functions.Tag = tags.Release
	// MethodRelease is the ServiceRequest.Method that sends such a call. It does not block.
	MethodRelease = "RELEASE"
	// ProblemPending responds to a job's call that has taken effect, but has no result yet.
	ProblemPending = "pending"
	// ProblemCallRefused responds to a job's call that the deployed settings do not allow.
	ProblemCallRefused = "call-refused"
	// ProblemWrongCallee carries a WrongCallee, with the UID as its Detail.
	ProblemWrongCallee = "wrong-callee"
)

// WrongCallee is the error of a call that has not run, because no job has both its callee's name
// and its ServiceRequest.Callee. UID is that of the job with the name, or empty if there is none.
type WrongCallee struct{ UID string }

func (WrongCallee) Error() string { return "the job was deleted" }

// Answer returns the response that reports the error to the caller.
func (e WrongCallee) Answer() Answer {
	return Answer{Status: http.StatusGone, Problem: &Problem{
		Type: ProblemWrongCallee, Title: "the call is for another job", Status: http.StatusGone, Detail: e.UID,
	}}
}

// JobCall names the parties of a call between jobs. It travels as Call.Policy, so a release that
// cannot check it refuses the call.
type JobCall struct {
	Namespace, Caller string
	Callee            string // in Call.Namespace
}

// Policy returns the Call.Policy.
func (c JobCall) Policy() string { return JobPrefix + c.Namespace + "/" + c.Caller + "/" + c.Callee }

// FromJob returns the parties of the call, if a job has made it.
func (c *Call) FromJob() (parties JobCall, ok bool) {
	rest, ok := strings.CutPrefix(c.Policy, JobPrefix)
	if ok {
		parties.Namespace, rest, _ = strings.Cut(rest, "/")
		parties.Caller, parties.Callee, _ = strings.Cut(rest, "/")
	}
	return parties, ok
}

// NoFunction returns the response to a call of a function that the callee does not have.
func (c JobCall) NoFunction(function string) *Answer {
	return refuseJobCall(http.StatusNotFound, "job %s has no function %s", c.Callee, function)
}

// check returns the refusal of a call that has reached job, or nil.
func (c JobCall) check(job *functions.Job, private []string, call *Call) *Answer {
	switch {
	case !job.AcceptsCaller(c.Namespace, c.Caller):
		return refuseJobCall(http.StatusForbidden, "access is denied; job %s/%s must list %s/%s in http.callers", call.Namespace, c.Callee, c.Namespace, c.Caller)
	case qualified.Name(job.Name) != c.Callee:
		return c.NoFunction(call.Type)
	case slices.Contains(private, call.Type):
		return refuseJobCall(http.StatusForbidden, "%s is private; see http.private of job %s", call.Type, c.Callee)
	case job.HTTP.MaxBody > 0 && int64(len(call.Body)) > job.HTTP.MaxBody:
		return refuseJobCall(http.StatusRequestEntityTooLarge, "the body has %d bytes; http.maxBody of job %s is %d", len(call.Body), c.Callee, job.HTTP.MaxBody)
	}
	return nil
}

func refuseJobCall(status int, format string, args ...any) *Answer {
	return &Answer{Status: status, Problem: &Problem{
		Type: ProblemCallRefused, Title: "the job refuses the call", Status: status, Detail: fmt.Sprintf(format, args...),
	}}
}
