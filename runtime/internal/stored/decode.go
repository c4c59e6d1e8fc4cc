package stored

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/stored/report"
	"github.com/weir-run/weir/sdk/abi"
)

// Fields decodes an entry whose kind has a Decode, and checks the result against the columns.
func (e *Entry) Fields(now int64) ([]any, error) {
	fields, err := e.Kind.Decode(e, now)
	valid := len(fields) == 0 && e.Kind.Hidden || len(fields) == len(e.Kind.Table.Columns)
	for _, field := range fields {
		switch field.(type) {
		case nil, bool, int64, float64, string, []byte, time.Time:
		default:
			valid = false
		}
	}
	if err != nil || !valid {
		return nil, fmt.Errorf("decode %s of %s %.200q: %w", e.Kind.Name, e.Function, e.Owner, cmp.Or(err, errFields))
	}
	return fields, nil
}

var errFields = errors.New("the decoder must return one value of a supported type for each column")

// optional returns nil for an empty text.
func optional(text string) any {
	if text == "" {
		return nil
	}
	return text
}

// Delayed is a decoded delayed message.
type Delayed struct {
	delayed.Entry
	Target functions.TypeName
}

const text, integer = sqlquery.Text, sqlquery.Integer

var timers = sqlquery.Table{Name: "timers", Description: "Timers and delayed messages, by sender.", Columns: []sqlquery.Column{
	{Name: "token", Type: text}, {Name: "due", Type: text},
	{Name: "event_time", Type: integer, Description: "1 if due is compared with the watermark"},
	{Name: "target_function", Type: text}, {Name: "target_key", Type: text}, {Name: "handler", Type: text},
	{Name: "value", Type: text, Description: "the message"},
}}

func decodeTimer(e *Entry, _ int64) ([]any, error) {
	d, m := e.Delayed, &e.Delayed.Message
	target, key := functions.UserAddress(d.Target, m.Key)
	handler := optional(string(abi.PseudoHeader(m.Ext, abi.HeaderHandler)))
	value := statefun.MessageText(functions.Ext(m.Ext, functions.TagType), m.Value)
	return []any{optional(string(d.Token)), time.UnixMilli(d.Due), d.Event, target.String(), string(key), handler, string(value)}, nil
}

var waiting = sqlquery.Table{Name: "waiting_messages", Description: "Messages that wait for the watermark of an ordered function, by receiver.", Columns: []sqlquery.Column{
	{Name: "time", Type: text, Description: "event time"}, {Name: "handler", Type: text}, {Name: "value", Type: text, Description: "the message"},
}}

func decodeWaiting(e *Entry, _ int64) ([]any, error) {
	m := &e.Delayed.Message
	value := statefun.MessageText(functions.Ext(m.Ext, functions.TagType), m.Value)
	return []any{time.UnixMilli(m.Time), optional(string(abi.PseudoHeader(m.Ext, abi.HeaderHandler))), string(value)}, nil
}

// Call decodes the request of a ServiceCall.
func (d *Delayed) Call() (*functions.PendingCall, error) {
	call := new(functions.PendingCall)
	return call, json.Unmarshal(functions.Ext(d.Message.Ext, functions.TagCall), call)
}

// calls omits headers and bodies, which may hold credentials that a viewer must not see.
var calls = sqlquery.Table{Name: "service_calls", Description: "Service calls that have no result yet, by caller.", Columns: []sqlquery.Column{
	{Name: "service", Type: text}, {Name: "method", Type: text}, {Name: "path", Type: text},
	{Name: "handler", Type: text, Description: "receives the result"}, {Name: "idempotency_key", Type: text},
	{Name: "attempts", Type: integer, Description: "failed attempts"}, {Name: "last_error", Type: text},
	{Name: "due", Type: text, Description: "time of the current attempt"},
}}

func decodeCall(e *Entry, _ int64) ([]any, error) {
	c, err := e.Delayed.Call()
	return []any{
		optional(c.Service), optional(c.Method), optional(c.Path), optional(c.Handler), optional(string(e.Delayed.Token)),
		int64(c.Attempts), optional(c.LastError), time.UnixMilli(e.Delayed.Due),
	}, err
}

// PendingHold is a token under which a function holds replies.
type PendingHold struct {
	Token    string    `json:"token"`
	Requests int       `json:"requests" doc:"Number of held requests. It includes up to 256 without an Idempotency-Key, whose clients may have left."`
	Expires  time.Time `json:"expires" doc:"When the last request is forgotten."`
	Failure  string    `json:"failure,omitempty" doc:"Error of a failed step, while other steps can still complete the reply."`
}

// ParseHold decodes a HeldReply. Requests is 0 if none waits at now, or after an error.
func ParseHold(token, value []byte, now int64) (PendingHold, error) {
	waiters, err := held.ParseWaiters(value, now)
	hold, expires := PendingHold{Token: string(token)}, now
	for _, w := range waiters {
		if w.Failed() || w.Retries != "" {
			continue
		}
		hold.Requests++
		expires = max(expires, w.Expires)
		if w.Failure != nil {
			hold.Failure = w.Failure.Detail
		}
	}
	hold.Expires = time.UnixMilli(expires).UTC()
	return hold, err
}

var holds = sqlquery.Table{Name: "held_replies", Description: "Tokens under which requests wait for a reply.", Columns: []sqlquery.Column{
	{Name: "token", Type: text}, {Name: "requests", Type: integer},
	{Name: "expires", Type: text, Description: "when the last request is forgotten"},
	{Name: "failure", Type: text, Description: "error of a failed step"},
}}

func decodeHold(e *Entry, now int64) ([]any, error) {
	hold, err := ParseHold(e.Item, e.Value, now)
	if hold.Requests == 0 {
		return nil, err
	}
	return []any{hold.Token, int64(hold.Requests), hold.Expires, optional(hold.Failure)}, nil
}

var differences = sqlquery.Table{Name: "restore_report", Description: "Requests that got another answer in a replay.", Columns: []sqlquery.Column{
	{Name: "kind", Type: text}, {Name: "time", Type: text, Description: "of the request"}, {Name: "handler", Type: text},
	{Name: "status_before", Type: integer}, {Name: "status_after", Type: integer}, {Name: "acknowledged", Type: integer},
}}

func decodeDifference(e *Entry, _ int64) ([]any, error) {
	d, err := report.Parse(e.Value)
	var after any
	if d.After != 0 {
		after = int64(d.After)
	}
	return []any{string(d.Kind), time.UnixMilli(d.Time), optional(d.Handler), int64(d.Before), after, e.Expires != 0}, err
}
