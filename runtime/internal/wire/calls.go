package wire

import (
	"context"
	"net/http"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// Messages between a listener for external calls and the TaskManager that owns the address.
type (
	// Call requests one invocation. Without an Attempt it goes to the JobManager, which routes it
	// to the task. The response is a Reply with the same ID, sent to ReplyTo.
	Call struct {
		Attempt
		ID          uint64 `json:"id"`
		ReplyTo     string `json:"replyTo"`
		Namespace   string `json:"namespace"`
		Type        string `json:"type"`
		Key         []byte `json:"key"`
		ContentType string `json:"contentType,omitempty"`
		Idempotency string `json:"idempotency,omitempty"`
		Alone       bool   `json:"alone,omitempty"`
		Redrive     bool   `json:"redrive,omitempty"`
		ReadOnly    bool   `json:"readOnly,omitempty"`
		Async       bool   `json:"async,omitempty"`
		Anonymous   bool   `json:"anonymous,omitempty"`
		Method      string `json:"method,omitempty"`
		Policy      string `json:"policy,omitempty"`

		Watch *router.Watch `json:"watch,omitempty"`
		// Parts holds the body and the extensions as raw bytes.
		Parts map[string][]byte `json:"-"`
	}
	// Reply is the result of a Call. It is sent after the call's effects are committed.
	Reply struct {
		ID       uint64            `json:"id"`
		Status   int               `json:"status"`
		Epoch    uint64            `json:"epoch,omitempty"`
		Fuel     int64             `json:"fuel,omitempty"`
		Redriven int               `json:"redriven,omitempty"`
		Replayed bool              `json:"replayed,omitempty"`
		Problem  *router.Problem   `json:"problem,omitempty"`
		Header   [][2]string       `json:"header,omitempty"`
		Cursor   *router.Cursor    `json:"cursor,omitempty"`
		Parts    map[string][]byte `json:"-"`

		AwaitsSuccessor bool `json:"awaitsSuccessor,omitempty"`
	}
)

// Names of Parts.
const (
	partBody   = "body"
	partExt    = "ext"
	partQuery  = "query"
	partHeader = "header"
	partClaims = "claims"
)

// handlerSeparator appends a handler to Call.Type. A release without named handlers then refuses the
// call; it would ignore a new field and invoke the default handler.
const handlerSeparator = "#"

// policyMark ends the handler of a call that depends on Method or Policy, for the same reason. No
// handler's name contains it.
const policyMark = "\t"

// refusedMark is the handler of a call with router.TagRefused, which an older release must not run.
const refusedMark = "\trefused"

// NewCall converts a call to its wire form.
func NewCall(call *router.Call, id uint64, replyTo string) *Call {
	c := &Call{
		ID: id, ReplyTo: replyTo, Namespace: call.Namespace, Type: call.Type, Key: call.Key, ContentType: call.ContentType,
		Idempotency: call.Idempotency, Alone: call.Alone, Redrive: call.Redrive, Parts: parts(call.Body, call.Ext),
		ReadOnly: call.ReadOnly, Async: call.Async, Anonymous: call.Anonymous, Method: call.Method, Policy: call.Policy, Watch: call.Watch,
	}
	if call.Claims != "" {
		c.Parts[partClaims] = []byte(call.Claims)
	}
	if functions.Ext(call.Ext, router.TagRefused) != nil {
		c.Type += handlerSeparator + refusedMark
	} else if call.Method != "" || call.Policy != "" && call.Policy != router.Trusted {
		c.Type += handlerSeparator + call.Handler + policyMark
	} else if call.Handler != "" {
		c.Type += handlerSeparator + call.Handler
	}
	if call.Query != "" {
		c.Parts[partQuery] = []byte(call.Query)
	}
	if len(call.Header) > 0 {
		c.Parts[partHeader] = call.Header
	}
	return c
}

// Call is the inverse of NewCall.
func (c *Call) Call() *router.Call {
	function, handler, _ := strings.Cut(strings.TrimSuffix(c.Type, policyMark), handlerSeparator)
	handler = strings.TrimSuffix(handler, refusedMark)
	return &router.Call{
		Namespace: c.Namespace, Type: function, Key: c.Key, ContentType: c.ContentType, Idempotency: c.Idempotency, Alone: c.Alone, Redrive: c.Redrive,
		Body: c.Parts[partBody], Ext: c.Parts[partExt], Method: c.Method, Policy: c.Policy, Watch: c.Watch, Claims: string(c.Parts[partClaims]),
		Handler: handler, ReadOnly: c.ReadOnly, Async: c.Async, Anonymous: c.Anonymous, Query: string(c.Parts[partQuery]), Header: c.Parts[partHeader],
	}
}

// NewReply converts a response to its wire form.
func NewReply(id uint64, answer *router.Answer) *Reply {
	return &Reply{ID: id, Status: answer.Status, Epoch: answer.Epoch, Fuel: answer.Fuel, Redriven: answer.Redriven, Replayed: answer.Replayed, Problem: answer.Problem, Header: answer.Header, Cursor: answer.Cursor, AwaitsSuccessor: answer.AwaitsSuccessor, Parts: parts(answer.Body, nil)}
}

// Answer is the inverse of NewReply.
func (r *Reply) Answer() router.Answer {
	return router.Answer{Status: r.Status, Epoch: r.Epoch, Fuel: r.Fuel, Redriven: r.Redriven, Replayed: r.Replayed, Problem: r.Problem, Header: r.Header, Cursor: r.Cursor, AwaitsSuccessor: r.AwaitsSuccessor, Body: r.Parts[partBody]}
}

func parts(body, ext []byte) map[string][]byte {
	all := map[string][]byte{}
	if len(body) > 0 {
		all[partBody] = body
	}
	if len(ext) > 0 {
		all[partExt] = ext
	}
	return all
}

func (c *Call) files() *map[string][]byte { return &c.Parts }

func (r *Reply) files() *map[string][]byte { return &r.Parts }

// Await sends a call and waits for its response. send must arrange for tell to be called once,
// unless its id is passed to forget first. A successful asynchronous call returns 202.
func Await(ctx context.Context, call *router.Call, send func(tell func(router.Answer)) (id uint64), forget func(id uint64)) (router.Answer, error) {
	if call.Watch != nil && call.Watch.Detach {
		return awaitDetached(send, forget), nil
	}
	answered := make(chan router.Answer, 1)
	id := send(func(a router.Answer) { answered <- a })
	select {
	case answer := <-answered:
		if call.Async && answer.Problem == nil && answer.Status < http.StatusMultipleChoices {
			answer.Status, answer.Body, answer.Header = http.StatusAccepted, nil, nil
		}
		return answer, nil
	case <-ctx.Done():
		forget(id)
		return router.Answer{}, ctx.Err()
	}
}
