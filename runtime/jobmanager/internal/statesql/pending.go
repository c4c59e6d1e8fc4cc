package statesql

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/sqlquery"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// addressTable returns a table whose first columns are function and key.
func addressTable(s *source, name, description string, columns ...sqlquery.Column) sqlquery.Table {
	return sqlquery.Table{
		Name: name, Kind: "system", Description: description,
		Columns: append([]sqlquery.Column{text("function", ""), text(sqlquery.KeyColumn, "")}, columns...),
		// The key group of a remote function's key also depends on the function's name.
		Keyed: !slices.ContainsFunc(s.Dictionary.Functions, func(f functions.TypeName) bool { return f.Name == functions.Wildcard }),
	}
}

func addAddress(rows *sqlquery.Rows, stored functions.TypeName, key []byte) {
	function, key := functions.UserAddress(stored, key)
	rows.Optional(function.String())
	rows.Text(key)
}

// scanDelayed visits the delayed messages and service calls that a key has sent.
func scanDelayed(ctx context.Context, s *source, key []byte, visit func(*delayed.Entry) error) error {
	var d delayed.Entry
	wanted := func(e *statestore.Entry) bool { return e.State == functions.DelayedState }
	return s.scan(ctx, key, wanted, func(e statestore.Entry) error {
		if d.Parse(e.Key, e.Value) != nil || int(max(d.Message.Sender, d.Message.Target)) >= len(s.Dictionary.Functions) {
			return delayed.ErrCorrupt
		}
		if !selects(key, d.Message.SenderKey) {
			return nil
		}
		return visit(&d)
	}, nil)
}

func timersTable(s *source) sqlquery.Table {
	t := addressTable(s, "timers", "Timers and delayed messages, by sender.",
		text("token", ""), text("due", ""), integer("event_time", "1 if due is compared with the watermark"),
		text("target_function", ""), text("target_key", ""), text("handler", ""), text("value", "the message"))
	t.Scan = func(ctx context.Context, key []byte, rows *sqlquery.Rows) error {
		return scanDelayed(ctx, s, key, func(d *delayed.Entry) error {
			m := &d.Message
			if functions.Ext(m.Ext, functions.TagCall) != nil || functions.Ext(m.Ext, functions.TagWindowTimer) != nil {
				return nil
			}
			addAddress(rows, s.Dictionary.Functions[m.Sender], m.SenderKey)
			rows.Optional(string(d.Token))
			rows.Time(time.UnixMilli(d.Due))
			rows.Bool(d.Event)
			addAddress(rows, s.Dictionary.Functions[m.Target], m.Key)
			rows.Optional(string(abi.PseudoHeader(m.Ext, abi.HeaderHandler)))
			rows.Text(messageText(m.Value, m.Ext))
			return rows.End()
		})
	}
	return t
}

// callsTable omits headers and bodies, which may hold credentials that a viewer must not see.
func callsTable(s *source) sqlquery.Table {
	t := addressTable(s, "service_calls", "Service calls that have no result yet, by caller.",
		text("service", ""), text("method", ""), text("path", ""), text("handler", "receives the result"), text("idempotency_key", ""),
		integer("attempts", "failed attempts"), text("last_error", ""), text("due", "time of the current attempt"))
	t.Scan = func(ctx context.Context, key []byte, rows *sqlquery.Rows) error {
		return scanDelayed(ctx, s, key, func(d *delayed.Entry) error {
			stored := functions.Ext(d.Message.Ext, functions.TagCall)
			if stored == nil {
				return nil
			}
			var call functions.PendingCall
			if err := json.Unmarshal(stored, &call); err != nil {
				return err
			}
			addAddress(rows, s.Dictionary.Functions[d.Message.Sender], d.Message.SenderKey)
			for _, field := range []string{call.Service, call.Method, call.Path, call.Handler, string(d.Token)} {
				rows.Optional(field)
			}
			rows.Int(int64(call.Attempts))
			rows.Optional(call.LastError)
			rows.Time(time.UnixMilli(d.Due))
			return rows.End()
		})
	}
	return t
}

// splitHold is the inverse of held.ResponseKey with held.TokenName.
func splitHold(e *statestore.Entry) (function uint16, key, token []byte, ok bool) {
	if e.State != functions.AnswersState || len(e.Key) < 2 {
		return 0, nil, nil, false
	}
	key, name, _ := functions.SplitMapEntry(e.Key[2:]) // the same layout
	if len(name) == 0 || name[0] != 0 {
		return 0, nil, nil, false
	}
	return binary.LittleEndian.Uint16(e.Key), key, name[1:], true
}

func holdsTable(s *source) sqlquery.Table {
	t := addressTable(s, "held_replies", "Tokens under which requests wait for a reply.",
		text("token", ""), integer("requests", ""), text("expires", "when the last request is forgotten"), text("failure", "error of a failed step"))
	t.Scan = func(ctx context.Context, key []byte, rows *sqlquery.Rows) error {
		wanted := func(e *statestore.Entry) bool {
			_, holder, _, ok := splitHold(e)
			return ok && selects(key, holder)
		}
		return s.scan(ctx, key, wanted, func(e statestore.Entry) error {
			function, holder, token, _ := splitHold(&e)
			if int(function) >= len(s.Dictionary.Functions) {
				return statestore.ErrBlock
			}
			hold, err := stored.ParseHold(token, e.Value, s.now)
			if hold.Requests == 0 {
				return err
			}
			addAddress(rows, s.Dictionary.Functions[function], holder)
			rows.Text(token)
			rows.Int(int64(hold.Requests))
			rows.Time(hold.Expires)
			rows.Optional(hold.Failure)
			return rows.End()
		}, nil)
	}
	return t
}
