package statefun

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/weir-run/weir/sdk/abi"
)

// An endpoint with "protocol: weir" speaks the additions in docs/internals/remote-protocol.md. Its
// requests and results have field numbers of their own, so a service on one of StateFun's SDKs finds
// nothing to run in a request, and its response cannot pass for a result.
const (
	requestField         = 100
	extendedRequestField = 101
	extendedResultField  = 102
	// typedRequestField holds a request with Terms.Types. The SDK of 0.6.0 would ignore those and run
	// its handlers, with their side effects, on every retry.
	typedRequestField = 103
)

// ErrProtocol reports a response that did not come from a service on Weir's SDK. No message is at
// fault, so all of them wait until the service or the endpoint is corrected.
var ErrProtocol = fmt.Errorf("%w: the endpoint has protocol: weir, so its service must use Weir's SDK", ErrUnavailable)

// Flags of a Route.
const (
	AwaitsReply = 1 << iota
	Public      // a client has chosen the handler, so it must not be internal
	ReadOnly    // the handler must be read-only
)

// Route says which handler an invocation is for, and how it arrived.
type Route struct {
	Handler, Method, Query []byte
	Flags                  uint64
}

// EncodeConfig returns a job's settings for Request.Extend.
func EncodeConfig(config map[string]string) (b []byte) {
	for _, name := range slices.Sorted(maps.Keys(config)) {
		b = appendBytes(b, 1, appendBytes(appendBytes(nil, 1, []byte(name)), 2, []byte(config[name])))
	}
	return b
}

// Extend makes r a request of the extended protocol. It has all the stored values of its address, so
// the service need not register them. now is in Unix milliseconds.
func (r *Request) Extend(values Values, config []byte, now int64) {
	r.extended = true
	r.body = appendVarint(appendBytes(r.body, 4, config), 5, uint64(now))
	for i := range values {
		v := &values[i]
		r.field = r.appendValue(appendBytes(r.field[:0], 1, v.Name), 2, TypedValue{v.Type, true, v.Bytes})
		r.body = appendBytes(r.body, 2, appendVarint(r.field, 3, uint64(v.Expires)))
	}
}

// Capabilities of a server. Release 0.6.0 skips the fields of a result that it does not know, so a
// service may rely on one only if the request announces it.
const (
	CanSplit = 1 << iota // a result may cover only the first messages
	CanLog               // a result may have log records
)

// IDBytes is the size of a message's ID.
const IDBytes = 16

// Terms is what a request announces. A service on the SDK of 0.6.0 ignores all of it.
type Terms struct {
	Capabilities uint64
	Timeout      int64  // milliseconds
	Skew         int64  // milliseconds by which the service's clock may be ahead
	IDs          []byte // IDBytes for each message, or none
	Types        []byte // the hash of the deployed types, or none
	Drops        []byte // see AppendDrop
}

// AppendDrop appends a stored field that the service may erase, for Terms.Drops.
func AppendDrop(b []byte, state, field string) []byte {
	return appendBytes(b, 11, appendBytes(appendBytes(nil, 1, []byte(state)), 2, []byte(field)))
}

// Announce adds the terms to an extended request.
func (r *Request) Announce(t Terms) {
	r.body = appendVarint(appendVarint(appendVarint(r.body, 6, t.Capabilities), 7, uint64(t.Timeout)), 8, uint64(t.Skew))
	if len(t.IDs) > 0 {
		r.body = appendBytes(r.body, 9, t.IDs)
	}
	if len(t.Types) > 0 {
		r.body, r.typed = append(appendBytes(r.body, 10, t.Types), t.Drops...), true
	}
}

// Log is a log record of a handler.
type Log struct {
	Message, Level int64 // the service has chosen both, so they may be out of range
	Text           []byte
	Source         []byte // file:line
}

// RoutedInvocation is Invocation with the fields of the extended protocol.
func (r *Request) RoutedInvocation(caller Address, argument TypedValue, route Route) {
	r.field = r.field[:0]
	if len(caller.Namespace) > 0 {
		r.field = r.appendAddress(r.field, 1, caller)
	}
	r.field = appendVarint(r.appendValue(r.field, 2, argument), 3, route.Flags)
	for i, text := range [...][]byte{route.Handler, route.Method, route.Query} {
		if len(text) > 0 {
			r.field = appendBytes(r.field, protowire.Number(4+i), text)
		}
	}
	r.body = appendBytes(r.body, 3, r.field)
}

// appendVarint omits 0.
func appendVarint(b []byte, number protowire.Number, value uint64) []byte {
	if value == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, number, protowire.VarintType), value)
}

// decodeAddition decodes a field that only an extended result has.
func (r *Response) decodeAddition(d *decoder, f field) {
	switch f.number {
	case 5:
		r.Ops = append(r.Ops, d.reply(d.expect(f, protowire.BytesType).bytes))
	case 6:
		var status int64
		var text []byte
		var badInput bool
		d.message(d.expect(f, protowire.BytesType).bytes, &status, &text, &badInput)
		switch {
		case badInput:
			r.Terminal = &Terminal{abi.CodeValue, string(text)}
		case status >= 400 && status <= 499:
			r.Terminal = &Terminal{abi.CodeTerminal + uint16(status-400), string(text)}
		default:
			r.Failure = fmt.Errorf("%.8000s", text)
		}
	case 7:
		r.ReadOnly = d.expect(f, protowire.VarintType).varint != 0
	case 8:
		r.attribute(d.index(f))
	case 9:
		r.Split, r.Done = true, d.index(f)
	case 10:
		r.Clock = int64(d.expect(f, protowire.VarintType).varint)
	case 11:
		r.Types = d.expect(f, protowire.BytesType).bytes
	case 13:
		var record Log
		d.message(d.expect(f, protowire.BytesType).bytes, &record.Message, &record.Level, &record.Text, &record.Source)
		if len(r.Logs) < maxEffects {
			r.Logs = append(r.Logs, record)
		}
	}
}

func (d *decoder) index(f field) int {
	return int(min(d.expect(f, protowire.VarintType).varint, math.MaxInt32))
}

// attribute names the message of the ops that have none yet.
func (r *Response) attribute(message int) {
	for ; r.caused < len(r.Ops); r.caused++ {
		r.Ops[r.caused].Message = message
	}
}

// Resolve checks a result against the number of messages in its request. It then sets Done and the
// message of each op, also without Split: such a result has all effects as those of the last message.
func (r *Response) Resolve(messages int) error {
	failed := r.Failure != nil || r.Terminal != nil
	if !r.Split {
		r.Done, r.caused = messages, 0
		if failed {
			r.Done, r.Ops, r.Mutations = 0, r.Ops[:0], r.Mutations[:0]
		}
	}
	if r.Done > messages || r.Done == messages && failed {
		return fmt.Errorf("malformed response: it has results for more than the request's %d messages", messages)
	}
	if r.Done == 0 && len(r.Ops)+len(r.Mutations) > 0 {
		return errors.New("malformed response: it has effects, but no message is done")
	}
	r.attribute(r.Done - 1)
	previous := 0
	for i := range r.Ops {
		at := r.Ops[i].Message
		if at < previous || at >= r.Done {
			return fmt.Errorf("malformed response: an effect of message %d is out of order, or that message is not done", at)
		}
		previous = at
	}
	return nil
}

func (d *decoder) reply(b []byte) abi.Op {
	var status int64
	op := abi.Op{Kind: abi.Respond}
	d.message(b, &status, &op.Value)
	op.Ext = abi.AppendHeader(nil, abi.HeaderStatus, strconv.FormatInt(status, 10))
	for f := (field{}); d.next(&b, &f); {
		if f.number != 3 {
			continue
		}
		var name, value []byte
		d.message(d.expect(f, protowire.BytesType).bytes, &name, &value)
		if len(name) == 0 || len(name) > maxNameBytes || name[0] == ':' {
			d.failf("the reply has the invalid header name %.64q", name)
			break
		}
		op.Ext = abi.AppendHeader(op.Ext, string(name), value)
	}
	return op
}

// CheckReplies returns an error if an extended result has more replies than the request awaits.
func (r *Response) CheckReplies(awaited bool) error {
	for i := range r.Ops {
		if r.Ops[i].Kind != abi.Respond {
			continue
		}
		if !awaited {
			return errors.New("the result has a reply that no request awaits")
		}
		awaited = false
	}
	return nil
}

// ApplyExtended is Apply for an extended result, whose mutations have their own types and lifetimes.
func (v *Values) ApplyExtended(mutations []Mutation, now int64) error {
	for _, m := range mutations {
		if len(m.Name) == 0 || max(len(m.Name), len(m.Value.Type)) > maxNameBytes || m.Millis < 0 {
			return fmt.Errorf("state %.255q needs a name and a type of at most %d bytes, and a TTL that is not negative", m.Name, maxNameBytes)
		}
		if i := v.Index(m.Name); i >= 0 {
			*v = slices.Delete(*v, i, i+1)
		}
		if m.Value.Present {
			value := Value{Name: m.Name, Type: m.Value.Type, Bytes: m.Value.Bytes}
			if m.Millis > 0 {
				value.Expires = now + min(m.Millis, maxMillis)
			}
			*v = append(*v, value)
		}
		if len(*v) > maxStates {
			return fmt.Errorf("the key would have more than %d states", maxStates)
		}
	}
	return nil
}
