package statefun

import (
	"encoding/json"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/weir-run/weir/sdk/abi"
)

const (
	kafkaRecordType      = "type.googleapis.com/io.statefun.sdk.egress.KafkaProducerRecord"
	playgroundRecordType = "io.statefun.playground/EgressRecord"

	// maxEffects limits a response, because a decoded effect is much larger than its encoding.
	maxEffects = 1 << 18
)

// Response is a decoded FromFunction message. It can be reused.
type Response struct {
	// Incomplete is set if the function did not run, because the request lacked the Missing states.
	Incomplete bool
	Missing    []StateSpec
	Mutations  []Mutation
	Ops        []abi.Op // messages, delayed messages, cancellations and egress records

	// A Split result has the effects of only the first Done messages, and each op names its message.
	// Its Terminal or Failure is that of the next message. Without Split, either one voids all effects.
	Split bool
	Done  int
	Clock int64 // the service's time in Unix milliseconds, if it has run out of time

	// These are only in an extended result.
	Terminal *Terminal
	Failure  error
	ReadOnly bool   // the handler is
	Types    []byte // the echo of Terms.Types
	Logs     []Log

	extended bool
	caused   int    // the number of Ops that name their message
	targets  []byte // backs the Target of Ops
}

// Mutation sets a state, or deletes it if the value is not present.
type Mutation struct {
	Name   []byte
	Value  TypedValue
	Millis int64 // the TTL in an extended result; 0 is none
}

// Decode replaces r with the response in b. An empty b is a success without effects.
func (r *Response) Decode(b []byte) error { return r.decode(b, requestField) }

// DecodeExtended is Decode for the response to an extended request.
func (r *Response) DecodeExtended(b []byte) error { return r.decode(b, extendedResultField) }

func (r *Response) decode(b []byte, result protowire.Number) error {
	*r = Response{Mutations: r.Mutations[:0], Ops: r.Ops[:0], Logs: r.Logs[:0], targets: r.targets[:0], extended: result == extendedResultField}
	var d decoder
	empty, results := len(b) == 0, 0
	for f := (field{}); d.next(&b, &f); {
		switch f.number {
		case result:
			r.decodeResult(&d, d.expect(f, protowire.BytesType).bytes)
			results++
		case 101:
			r.decodeMissing(&d, d.expect(f, protowire.BytesType).bytes)
			results++
		}
	}
	if r.extended && results == 0 {
		return ErrProtocol
	}
	if !empty && results != 1 { // short text often parses as unknown fields
		d.failf("not a FromFunction message with one result")
	}
	return d.err
}

func (r *Response) decodeMissing(d *decoder, b []byte) {
	r.Incomplete = true
	for f := (field{}); d.next(&b, &f) && len(r.Missing) <= maxStates; {
		if f.number != 1 {
			continue
		}
		var s StateSpec
		var expiration []byte
		d.message(d.expect(f, protowire.BytesType).bytes, &s.Name, &expiration, &s.Type)
		d.message(expiration, &s.Expiry, &s.Millis)
		r.Missing = append(r.Missing, s)
	}
}

func (r *Response) decodeResult(d *decoder, b []byte) {
	for f := (field{}); d.next(&b, &f); {
		if f.number > 4 {
			if r.extended && len(r.Ops) <= maxEffects {
				r.decodeAddition(d, f)
			}
			continue
		}
		switch body := d.expect(f, protowire.BytesType).bytes; f.number {
		case 1:
			r.Mutations = append(r.Mutations, r.mutation(d, body))
		case 2:
			var target, argument []byte
			d.message(body, &target, &argument)
			r.Ops = append(r.Ops, r.send(d.address(target), d.value(argument)))
		case 3:
			r.Ops = append(r.Ops, r.delayed(d, body))
		case 4:
			r.Ops = append(r.Ops, r.egress(d, body))
		}
		if len(r.Ops)+len(r.Mutations) > maxEffects {
			d.failf("more than %d effects", maxEffects)
		}
	}
}

func (r *Response) mutation(d *decoder, b []byte) (m Mutation) {
	const remove, modify = 0, 1
	var kind int64
	var value []byte
	d.message(b, &kind, &m.Name, &value)
	if r.extended {
		d.message(b, nil, nil, nil, &m.Millis)
	}
	if kind != remove && kind != modify {
		d.failf("state %.255q has the unknown mutation type %d", m.Name, kind)
	}
	m.Value = d.value(value)
	m.Value.Present = kind == modify
	return m
}

func (r *Response) target(namespace, name []byte) []byte {
	from := len(r.targets)
	r.targets = append(append(append(r.targets, namespace...), '/'), name...)
	return slices.Clip(r.targets[from:])
}

func (r *Response) send(to Address, v TypedValue) abi.Op {
	return abi.Op{Kind: abi.Send, Target: r.target(to.Namespace, to.Name), Key: to.ID, Type: v.Type, Value: v.Bytes}
}

func (r *Response) delayed(d *decoder, b []byte) abi.Op {
	var delay int64
	var target, argument, token []byte
	var cancel bool
	d.message(b, []any{0: &delay, 1: &target, 2: &argument, 9: &cancel, 10: &token}...)
	if cancel {
		return abi.Op{Kind: abi.Cancel, Topic: token}
	}
	op := r.send(d.address(target), d.value(argument))
	op.Kind, op.Delay, op.Topic = abi.Later, max(delay, 1), token
	return op
}

func (r *Response) egress(d *decoder, b []byte) abi.Op {
	var namespace, name, argument []byte
	d.message(b, &namespace, &name, &argument)
	op := abi.Op{Kind: abi.Egress, Target: r.target(namespace, name), Value: []byte{}}
	if r.extended && len(name) == 0 { // an ID without a slash
		op.Target = namespace
	}
	switch v := d.value(argument); string(v.Type) {
	case kafkaRecordType:
		d.message(v.Bytes, &op.Key, &op.Value, &op.Topic)
		if r.extended {
			d.message(v.Bytes, nil, nil, nil, &op.NoValue)
		}
	case playgroundRecordType:
		var record struct{ Topic, Payload string }
		if err := json.Unmarshal(v.Bytes, &record); err != nil {
			d.failf("egress %.255q: %w", op.Target, err)
		}
		op.Topic, op.Value = []byte(record.Topic), []byte(record.Payload)
	default:
		d.failf("egress %.255q got a value of type %.255q; use the SDK's Kafka egress message", op.Target, v.Type)
	}
	op.NoKey = len(op.Key) == 0
	return op
}
