// Package statefun implements the request-reply protocol of Apache Flink Stateful Functions 3.x,
// and the stored form of a remote function's state.
//
// The messages are encoded with protowire instead of generated types, because Kafka keys and the
// Java SDK put arbitrary bytes in string fields, which generated code rejects. Decoded slices refer
// to the input.
package statefun

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// ErrUnavailable marks a failure of the endpoint, as opposed to a failure of one request.
var ErrUnavailable = errors.New("unavailable")

var (
	// ErrTimeout marks a call that Weir has abandoned. Its handler may still be running.
	ErrTimeout = fmt.Errorf("%w: timeout", ErrUnavailable)
	// ErrBusy marks a call that the service has refused, because it is still running an earlier one
	// for the key.
	ErrBusy = fmt.Errorf("%w: a handler is still running for the key", ErrUnavailable)
)

// Address identifies an instance of a function.
type Address struct{ Namespace, Name, ID []byte }

// TypedValue is a value with the name of its type.
type TypedValue struct {
	Type    []byte
	Present bool
	Bytes   []byte
}

// Request builds a ToFunction message. It can be reused.
type Request struct {
	body, field, nested []byte
	extended, typed     bool
}

// Reset starts a request for an address.
func (r *Request) Reset(target Address) {
	r.body, r.extended, r.typed = r.appendAddress(r.body[:0], 1, target), false, false
}

// State adds a registered state, which may be absent.
func (r *Request) State(name []byte, v TypedValue) {
	r.field = r.appendValue(appendBytes(r.field[:0], 1, name), 2, v)
	r.body = appendBytes(r.body, 2, r.field)
}

// Invocation adds a message. The caller of a message from an ingress is the zero Address.
func (r *Request) Invocation(caller Address, argument TypedValue) {
	r.RoutedInvocation(caller, argument, Route{})
}

// Len returns the size of the encoded request.
func (r *Request) Len() int {
	return protowire.SizeTag(requestField) + protowire.SizeBytes(len(r.body))
}

// Bytes returns the encoded request in new memory.
func (r *Request) Bytes() []byte {
	number := protowire.Number(requestField)
	if r.typed {
		number = typedRequestField
	} else if r.extended {
		number = extendedRequestField
	}
	return appendBytes(make([]byte, 0, r.Len()), number, r.body)
}

func (r *Request) appendAddress(b []byte, number protowire.Number, a Address) []byte {
	r.nested = appendBytes(appendBytes(appendBytes(r.nested[:0], 1, a.Namespace), 2, a.Name), 3, a.ID)
	return appendBytes(b, number, r.nested)
}

func (r *Request) appendValue(b []byte, number protowire.Number, v TypedValue) []byte {
	r.nested = appendBytes(r.nested[:0], 1, v.Type)
	if v.Present {
		r.nested = append(protowire.AppendTag(r.nested, 2, protowire.VarintType), 1)
		r.nested = appendBytes(r.nested, 3, v.Bytes)
	}
	return appendBytes(b, number, r.nested)
}

func appendBytes(b []byte, number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, number, protowire.BytesType), value)
}

// decoder reads Protobuf fields and remembers the first error.
type decoder struct{ err error }

type field struct {
	number protowire.Number
	kind   protowire.Type
	varint uint64
	bytes  []byte
}

func (d *decoder) failf(format string, args ...any) {
	if d.err == nil {
		d.err = fmt.Errorf(format, args...)
	}
}

// next removes the first field of b. It returns false at the end or after an error.
func (d *decoder) next(b *[]byte, f *field) bool {
	if len(*b) == 0 || d.err != nil {
		return false
	}
	var n int
	if f.number, f.kind, n = protowire.ConsumeTag(*b); n >= 0 {
		switch *b = (*b)[n:]; f.kind {
		case protowire.BytesType:
			f.bytes, n = protowire.ConsumeBytes(*b)
		case protowire.VarintType:
			f.varint, n = protowire.ConsumeVarint(*b)
		default:
			n = protowire.ConsumeFieldValue(f.number, f.kind, *b)
		}
	}
	if n < 0 {
		d.failf("invalid Protobuf: %w", protowire.ParseError(n))
		return false
	}
	*b = (*b)[n:]
	return true
}

// message decodes the fields 1, 2, ... of b into the given *[]byte, *int64 or *bool. It skips
// fields whose destination is nil or missing.
func (d *decoder) message(b []byte, into ...any) {
	for f := (field{}); d.next(&b, &f); {
		if int(f.number) > len(into) {
			continue
		}
		switch to := into[f.number-1].(type) {
		case *[]byte:
			*to = d.expect(f, protowire.BytesType).bytes
		case *int64:
			*to = int64(d.expect(f, protowire.VarintType).varint)
		case *bool:
			*to = d.expect(f, protowire.VarintType).varint != 0
		}
	}
}

func (d *decoder) expect(f field, kind protowire.Type) field {
	if f.kind != kind {
		d.failf("invalid Protobuf: field %d has wire type %d instead of %d", f.number, f.kind, kind)
	}
	return f
}

func (d *decoder) address(b []byte) (a Address) {
	d.message(b, &a.Namespace, &a.Name, &a.ID)
	return a
}

func (d *decoder) value(b []byte) (v TypedValue) {
	d.message(b, &v.Type, &v.Present, &v.Bytes)
	return v
}
