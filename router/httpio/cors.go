package httpio

import (
	"net/http"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/enduser"
)

// preflightSeconds may be long, because Weir checks the origin of every request itself.
const preflightSeconds = "7200"

// cors describes the CORS headers of a response. Credentials are never allowed: users are identified
// by bearer tokens, not cookies.
type cors struct {
	varies    bool   // the job lists origins
	origin    string // empty unless it is allowed
	preflight bool
	requested string // the headers that a preflight asks for
}

// allowOrigin applies the CORS settings of a policy, which may be nil. They replace the function's.
func (r *response) allowOrigin(policy *enduser.Policy, from *request) {
	if policy == nil || len(policy.CORS.Origins) == 0 {
		return
	}
	managed := func(h [2]string) bool { return strings.HasPrefix(h[0], "access-control-") }
	if slices.ContainsFunc(r.answer.Header, managed) {
		r.answer.Header = slices.DeleteFunc(slices.Clone(r.answer.Header), managed)
	}
	if r.cors.varies = true; !policy.AllowsOrigin(from.origin) || !visible(from.origin) {
		return
	}
	if r.cors.origin, r.cors.preflight = from.origin, from.method == http.MethodOptions; r.cors.preflight {
		for name, value := range functions.HTTPHeaders(from.header) {
			if string(name) == "access-control-request-headers" && visible(string(value)) {
				r.cors.requested = string(value)
			}
		}
	}
}

func (c *cors) headers(add func(name, value string)) {
	if c.varies {
		add("Vary", "Origin")
	}
	if c.origin == "" {
		return
	}
	add("Access-Control-Allow-Origin", c.origin)
	if !c.preflight {
		add("Access-Control-Expose-Headers", "*")
		return
	}
	add("Access-Control-Allow-Methods", "GET, HEAD, POST, PUT, PATCH, DELETE")
	add("Access-Control-Max-Age", preflightSeconds)
	if c.requested != "" {
		add("Access-Control-Allow-Headers", c.requested)
	}
}

// unreadable refuses a request before its job is known. The response reveals nothing, so any page may
// read it. Otherwise a browser would report an oversized body as a network error.
func unreadable(problem *router.Problem) response {
	return response{status: problem.Status, problem: problem, cors: cors{origin: "*"}}
}
