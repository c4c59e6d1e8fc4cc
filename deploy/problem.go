package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/deploy/internal/names"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// problem is a router.Problem on its way through huma, which asks for the status and the content type.
type problem struct {
	*router.Problem
	DeploymentPlan *deployplan.Plan `json:"deploymentPlan,omitempty"` // of a version that is refused
}

func (p problem) GetStatus() int { return p.Status }

// Unwrap gives errors.As the problem itself.
func (p problem) Unwrap() error { return p.Problem }

// ContentType replaces JSON's by the one of RFC 9457.
func (p problem) ContentType(string) string { return problemType }

const problemType = "application/problem+json"

// answer maps an error to its HTTP status, for every route. A Problem keeps the status that it has.
func answer(err error) error {
	p := access.Problem(err)
	switch {
	case err == nil:
		return nil
	case p != nil || errors.As(err, &p):
		if refusal, ok := errors.AsType[*deployplan.Refusal](err); ok {
			return problem{p, refusal.Plan}
		}
		return problem{Problem: p}
	case errors.As(err, new(*names.AmbiguousError)):
		return newProblem(http.StatusConflict, "ambiguous-name", "the name is ambiguous", err.Error())
	case errors.Is(err, membudget.ErrNoMemory):
		return newProblem(http.StatusServiceUnavailable, "not-enough-memory", "the server cannot hold this request in memory",
			err.Error()+", or split the input; nothing was changed")
	case errors.Is(err, checkpoint.ErrDamaged):
		return damaged(err)
	case errors.Is(err, context.DeadlineExceeded):
		return newProblem(http.StatusGatewayTimeout, "timeout", "the request timed out",
			"the request may still take effect; check the job before retrying")
	case errors.Is(err, context.Canceled): // or the client is gone, and gets no answer
		return newProblem(http.StatusServiceUnavailable, "stopping", "weir is stopping",
			"the request may still take effect; check the job after the server restarts")
	}
	return newProblem(http.StatusInternalServerError, "internal", "internal error", err.Error())
}

// damaged is a file of a job that cannot be read back. Its page is the one that says what a person can do.
func damaged(err error) problem {
	p := newProblem(http.StatusInternalServerError, "damaged", "a checkpoint file is corrupt",
		err.Error()+"\nthe file is in the checkpoint storage (by default, checkpoints/ in the data directory); the job cannot run without it\n"+
			"restore the file or follow the recovery steps, then run weir restart")
	p.Docs = "docs/reference/diagnostics.md#corrupt-checkpoint"
	return p
}

// newProblem makes a problem of the API's own.
func newProblem(status int, kind, title, detail string) problem {
	return problem{Problem: &router.Problem{Status: status, Type: kind, Title: title, Detail: detail, Docs: "docs/reference/errors.md#" + kind}}
}

// write sends a problem from outside of huma's handlers.
func (p problem) write(w http.ResponseWriter) {
	w.Header().Set("Content-Type", problemType)
	if p.Status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", access.Challenge)
	}
	w.WriteHeader(p.Status)
	// The client is gone when this fails: nobody is left to tell.
	_ = json.NewEncoder(w).Encode(p.Problem)
}

func writeError(w http.ResponseWriter, err error) { answer(err).(problem).write(w) }

// refuse sends an error from middleware. It sets the status through hc, where the audit log reads it.
func refuse(hc huma.Context, err error) {
	p := answer(err).(problem)
	hc.SetHeader("Content-Type", problemType)
	hc.SetStatus(p.Status)
	_ = json.NewEncoder(hc.BodyWriter()).Encode(p.Problem) // fails only if the client is gone
}

// unsupported is the problem of a route whose optional interface the Controller lacks.
func unsupported(what string) problem {
	return newProblem(http.StatusNotFound, "no-such-route", "no such route", "this server "+what)
}
