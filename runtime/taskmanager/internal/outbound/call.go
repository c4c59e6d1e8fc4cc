package outbound

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// IsCall reports whether a delayed message stands for a call.
func IsCall(d *timers.Delayed) bool { return functions.Ext(d.Message.Ext, functions.TagCall) != nil }

// description is the JSON in a call's functions.TagCall.
type description struct {
	functions.PendingCall
	NoRetry bool             `json:"noRetry,omitempty"` // see Dispatcher.StopRetries
	Waiting bool             `json:"waiting,omitempty"` // LastError is a router.ErrWaiting
	Earlier *earlierResponse `json:"earlier,omitempty"`
	doubt

	Made   int64           `json:"made,omitempty"` // Unix ms; only in a job that keeps its input, or with Holds.keyMemory
	Review sentcall.Review `json:"review,omitzero"`

	Fetch     bool   `json:"fetch,omitempty"`
	Redirects int    `json:"redirects,omitempty"`
	URL       string `json:"url,omitempty"` // of the last redirect

	Parts  int `json:"parts,omitempty"`  // of a streamed response, that have been queued
	Status int `json:"status,omitempty"` // of that response
}

// call is a decoded pending call. The value of the timer's message is the request body.
type call struct {
	description
	timer   timers.Delayed
	user    functions.User
	trace   telemetry.Context // of the invocation that made it
	headers []byte            // as extensions
	link    []byte            // the extensions that the result inherits, or nil
	repeats bool              // see tags.Repeat; only until its first attempt ends
}

func newCall(m *functions.Message, op *abi.Op, idempotencyKey string, now int64) *call {
	return &call{
		description: description{PendingCall: functions.PendingCall{Service: string(op.Target), Method: string(op.Type), Path: string(op.Key), Handler: string(op.Topic)}},
		user:        functions.UserOf(m.Ext),
		headers:     output.Headers(op.Ext),
		timer: timers.Delayed{Due: now, Token: []byte(idempotencyKey), Message: functions.Message{
			Target: m.Target, Sender: m.Target, Key: m.Key, SenderKey: m.Key, Time: m.Time, Value: op.Value,
		}},
	}
}

func (c *call) encode() *timers.Delayed {
	stored := c.description
	if c.Review.Held != "" {
		stored.Path += sentcall.HeldMark
	}
	text, err := json.Marshal(stored)
	if err != nil {
		panic("outbound: encode call: " + err.Error()) // only strings and numbers
	}
	c.timer.Message.Ext = slices.Concat(functions.AppendExt(c.traceExt(0), functions.TagCall, text), c.headers, c.link, c.user.Append(nil))
	if c.repeats && c.Attempts == 0 {
		c.timer.Message.Ext = functions.AppendExt(c.timer.Message.Ext, tags.Repeat, nil)
	}
	return &c.timer
}

// traceExt returns the first extensions of the stored call or of a result.
func (c *call) traceExt(since int64) []byte {
	if !c.trace.Valid() {
		return nil
	}
	return c.trace.Append(nil, since)
}

// decodeCall returns a copy of the call in an entry. It returns nil if the entry holds none, which
// happens if a function learns the Idempotency-Key and uses it as a timer token.
func decodeCall(e *statestore.Entry) (*call, error) {
	if !e.Present {
		return nil, nil
	}
	c := &call{}
	if err := c.timer.Parse(bytes.Clone(e.Key), bytes.Clone(e.Value)); err != nil || !IsCall(&c.timer) {
		return nil, err
	}
	if err := json.Unmarshal(functions.Ext(c.timer.Message.Ext, functions.TagCall), &c.description); err != nil {
		return nil, fmt.Errorf("decode a pending call in key group %d: %w", e.Group, err)
	}
	if c.Review.Held != "" {
		c.Path = strings.TrimSuffix(c.Path, sentcall.HeldMark)
	}
	c.headers, c.user = output.Headers(c.timer.Message.Ext), functions.UserOf(c.timer.Message.Ext)
	c.repeats = functions.Ext(c.timer.Message.Ext, tags.Repeat) != nil
	c.trace, _, _ = telemetry.ContextIn(c.timer.Message.Ext)
	c.link = appendLink(nil, c.timer.Message.Ext, true)
	return c, nil
}

// AppendEdition adds the edition of a workflow's run to the extensions of its request. It can differ
// from that of the workflow's module.
func AppendEdition(ext []byte, edition abi.Edition) []byte {
	return abi.AppendHeader(slices.Clip(ext), abi.EditionSetting, strconv.Itoa(int(edition)))
}

func (c *call) edition(caller *plan.Function) abi.Edition {
	if caller.Workflow == nil {
		return caller.Edition
	}
	n, _ := strconv.Atoi(string(abi.PseudoHeader(c.headers, abi.EditionSetting))) // absent before edition 3
	return abi.Edition(n)
}

// dropHeaders removes the headers and pseudo-headers whose lower-case names match.
func (c *call) dropHeaders(match func(name string) bool) {
	var kept []byte
	for tag, header := range functions.Exts(c.headers) {
		if name, _, _ := functions.SplitHeader(header); !match(strings.ToLower(string(name))) {
			kept = functions.AppendExt(kept, tag, header)
		}
	}
	c.headers = kept
}

func (c *call) request(job *functions.Job, service *functions.Service) *router.ServiceRequest {
	r := &router.ServiceRequest{
		Namespace: job.Namespace, Job: job.Name, Service: service, Method: c.Method, Path: c.Path,
		Body: c.timer.Message.Value, IdempotencyKey: string(c.timer.Token),
		Callee: c.Callee, Fetch: c.Fetch, Stream: string(abi.PseudoHeader(c.headers, abi.HeaderStream)),
	}
	for name, value := range functions.HTTPHeaders(c.headers) {
		if !strings.EqualFold(string(name), idempotencyHeader) {
			r.Header = append(r.Header, [2]string{string(name), string(value)})
		} else if len(value) > 0 { // only a workflow can set one
			r.IdempotencyKey = string(value)
		}
	}
	return r
}
