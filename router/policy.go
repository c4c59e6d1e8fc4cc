package router

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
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
}

// Intercept returns the response to a probe or to a call under another policy, and otherwise nil.
func (c *PolicyCheck) Intercept(job *functions.Job, call *Call) *Answer {
	current := c.last.Load()
	if current == nil || current.job != job {
		current = encodePolicy(job)
		c.last.Store(current)
	}
	switch {
	case call.Redrive || call.Policy == Trusted:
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

func encodePolicy(job *functions.Job) *encodedPolicy {
	if job.HTTP.Empty() {
		return &encodedPolicy{job: job}
	}
	policy := Policy{HTTPPolicy: job.HTTP.HTTPPolicy, Job: job.Name, Namespace: job.Namespace}
	for i := range job.Modules {
		if description := job.Modules[i].Description; description != nil {
			for _, f := range description.Functions {
				if f.Workflow != nil {
					policy.Workflows = append(policy.Workflows, f.Type.String())
				}
			}
		}
	}
	encoded, err := json.Marshal(policy)
	if err != nil {
		panic("router: encode policy: " + err.Error()) // it has only strings and numbers
	}
	return &encodedPolicy{job, encoded, PolicyDigest(encoded)}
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
