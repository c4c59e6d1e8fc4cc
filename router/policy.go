package router

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
)

const (
	// Trusted is the Call.Policy of a call that Weir has authorized by other means, such as a verified
	// webhook or an operation of the control API.
	Trusted = "trusted"
	// ProblemPolicyChanged refuses a call, without effect, that was not admitted under the job's current
	// policy. Answer.Body is that Policy as JSON, or empty if the job has none.
	ProblemPolicyChanged = "policy-changed"
	// MethodProbe is the Call.Method that only checks Call.Policy. A probe runs and wakes nothing.
	MethodProbe = http.MethodOptions
)

// Policy is what an HTTP listener needs to admit requests to a job.
type Policy struct {
	functions.HTTPPolicy
	Job       string   `json:"job"`
	Namespace string   `json:"namespace"`
	Workflows []string `json:"workflows,omitempty"`
	// AllMethods lets the default handlers of functions receive PUT, PATCH and DELETE.
	AllMethods bool `json:"allMethods,omitempty"`
}

// PolicyDigest returns the Call.Policy for an encoded Policy.
func PolicyDigest(encoded []byte) string {
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:16])
}

// PolicyCheck makes sure that calls were admitted under a job's current policy.
//
// The listener that receives a request verifies it, so that tokens go no further. It may not run the
// job, so it works from a cached policy, and names that policy in the call. The process that would
// run the call, or wake the job, refuses any other policy and returns the current one. An outdated
// cache, or a listener of a release without policies, therefore admits nothing.
//
// The zero value is ready for concurrent use.
type PolicyCheck struct{ last atomic.Pointer[encodedPolicy] }

type encodedPolicy struct {
	job    *functions.Job
	json   []byte
	digest string

	private []string
	// optional is set if the policy restricts nothing. A listener then need not know it, and learns it
	// only by a probe.
	optional bool
}

// Intercept returns the response to a probe, to a call under another policy, or to another job's call
// that is not allowed. Otherwise it returns nil.
func (c *PolicyCheck) Intercept(job *functions.Job, call *Call) *Answer {
	current := c.last.Load()
	if current == nil || current.job != job {
		current = encodePolicy(job)
		c.last.Store(current)
	}
	switch parties, fromJob := call.FromJob(); {
	case fromJob:
		return parties.check(job, current.private, call)
	case call.Redrive || call.Policy == Trusted:
	case current.optional && call.Policy == "" && call.Method != MethodProbe:
	case call.Policy != current.digest:
		return &Answer{Status: http.StatusServiceUnavailable, Body: current.json, Problem: &Problem{
			Type: ProblemPolicyChanged, Title: "the job's access rules have changed", Status: http.StatusServiceUnavailable,
			Detail: "the request had no effect; retry, and if this persists, upgrade the server that received it",
		}}
	case call.Method == MethodProbe:
		return &Answer{Status: http.StatusNoContent}
	}
	return nil
}

// PolicyOf returns the policy of a job. Its Private is a copy, and includes the steps that are private.
func PolicyOf(job *functions.Job) Policy {
	policy := Policy{HTTPPolicy: job.HTTP.HTTPPolicy, Job: job.Name, Namespace: job.Namespace}
	policy.AllMethods = rules.AllMethods.In(job)
	handlers := map[functions.TypeName][]functions.HandlerSpec{}
	for i := range job.Modules {
		if description := job.Modules[i].Description; description != nil {
			for _, f := range description.Functions {
				if handlers[f.Type] = f.Handlers; f.Workflow != nil {
					policy.Workflows = append(policy.Workflows, f.Type.String())
				}
			}
		}
	}
	policy.Private = slices.Concat(policy.Private, privateSteps(job, handlers))
	return policy
}

func encodePolicy(job *functions.Job) *encodedPolicy {
	policy := PolicyOf(job)
	if policy.Empty() && !policy.AllMethods {
		return &encodedPolicy{job: job}
	}
	encoded, err := json.Marshal(policy)
	if err != nil {
		panic("router: encode policy: " + err.Error()) // it has only strings and numbers
	}
	return &encodedPolicy{job, encoded, PolicyDigest(encoded), policy.Private, policy.Empty()}
}

// privateSteps returns the steps through which a request would reach a private function or an internal
// handler, except those that a rule opens.
func privateSteps(job *functions.Job, handlers map[functions.TypeName][]functions.HandlerSpec) (steps []string) {
	for i := range job.Ingresses {
		for _, topic := range job.Ingresses[i].Topics {
			closed := func(t functions.TypeName) bool {
				internal := functions.HandlerSpec{Name: topic.Handlers[t.String()], Access: "internal"}
				unknown := internal.Name != "" && job.EndpointFor(t) != nil // only its service knows
				return unknown || slices.Contains(job.HTTP.Private, t.String()) || slices.Contains(handlers[t], internal)
			}
			if len(topic.Steps) == 0 || !slices.ContainsFunc(slices.Concat(topic.Steps, topic.Targets), closed) {
				continue
			}
			if _, opened := job.HTTP.Rules[topic.Steps[0].String()]; !opened {
				steps = append(steps, topic.Steps[0].String())
			}
		}
	}
	return steps
}

// Clone returns a copy that remains valid after the caller has reused its buffers.
func (c *Call) Clone() *Call {
	clone := *c
	for _, b := range []*[]byte{&clone.Key, &clone.Body, &clone.Ext, &clone.Header} {
		*b = bytes.Clone(*b)
	}
	for _, text := range []*string{&clone.Namespace, &clone.Type, &clone.ContentType, &clone.Idempotency, &clone.Handler, &clone.Query} {
		*text = strings.Clone(*text)
	}
	return &clone
}
