package registry

import (
	"bytes"
	"errors"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

var errDeclined = errors.New("the plan does not handle this message")

// planDecoder converts the wire format to JSON. Any failure means that the plan declines.
type planDecoder struct{ protobufDecoder }

// wireValue is one occurrence of a field. Those of a repeated field are linked by their indexes in
// Output.wire.
type wireValue struct {
	bytes       []byte
	bits        uint64
	next, last  int32
	set, packed bool
}

// consume reads a value, and returns its size or a negative number.
func (v *wireValue) consume(wire protowire.Type, b []byte) (n int) {
	switch wire {
	case protowire.VarintType:
		v.bits, n = protowire.ConsumeVarint(b)
	case protowire.BytesType:
		v.bytes, n = protowire.ConsumeBytes(b)
	case protowire.Fixed64Type:
		v.bits, n = protowire.ConsumeFixed64(b)
	case protowire.Fixed32Type:
		var bits uint32
		bits, n = protowire.ConsumeFixed32(b)
		v.bits = uint64(bits)
	default:
		return -1
	}
	return n
}

// require reports whether decoding may continue.
func (d *planDecoder) require(ok bool) bool {
	if !ok {
		d.fail(errDeclined)
	}
	return d.err == nil
}

// scan pushes the fields of a message on d.wire, and returns the first occurrence of each.
func (d *planDecoder) scan(p *messagePlan, b []byte, depth int) []wireValue {
	base := len(d.wire)
	d.wire = append(d.wire, make([]wireValue, len(p.fields))...)
	for len(b) > 0 {
		number, wire, n := protowire.ConsumeTag(b)
		v := wireValue{set: true}
		size := v.consume(wire, b[max(n, 0):])
		if !d.require(n > 0 && size > 0 && number <= protowire.MaxValidNumber && len(d.wire) < maxTreeBytes/objectBytes) {
			break
		}
		b = b[n+size:]
		d.steps++
		f := p.field(number)
		if f == nil {
			continue
		}
		v.packed, v.last = wire != f.wire, int32(base+f.index)
		d.require(!v.packed || f.repeated && wire == protowire.BytesType)
		d.require(f.kind != protoreflect.StringKind || utf8.Valid(v.bytes))
		if first := &d.wire[v.last]; !first.set {
			*first = v
		} else if end := int32(len(d.wire)); d.require(f.repeated) {
			d.wire[first.last].next, first.last = end, end
			d.wire = append(d.wire, v)
		}
	}
	found := d.wire[base:]
	d.require(depth <= maxPlanDepth && p.valid(func(i int) bool { return found[i].set }))
	d.spend(1 + len(p.fields)/stepsPerByte)
	return found
}

// each visits the elements of a field, starting with its first occurrence.
func (d *planDecoder) each(f *protoField, v wireValue, visit func(wireValue)) {
	for ; v.set && d.spend(1); v = d.wire[v.next] {
		if !v.packed {
			visit(v)
		}
		for b := v.bytes; v.packed && len(b) > 0 && d.spend(1); {
			var element wireValue
			if n := element.consume(f.wire, b); d.require(n > 0) {
				b = b[n:]
				visit(element)
			}
		}
		if v.next == 0 {
			return
		}
	}
}

// readable declines unless a message is valid, and the reader's types can hold its fields. reader
// is nil for a message that the reader schema ignores.
func (d *planDecoder) readable(writer, reader *messagePlan, b []byte, depth int) {
	base := len(d.wire)
	found := d.scan(writer, b, depth)
	for i, f := range writer.fields {
		var inner *messagePlan
		if reader != nil && (found[i].set || writer.descriptor.IsMapEntry()) {
			if to := reader.field(f.number); to != nil {
				d.require((f.kind == to.kind || widenings[[2]protoreflect.Kind{f.kind, to.kind}]) && (to.repeated || !f.repeated))
				inner = to.message
			}
		}
		d.each(f, found[i], func(v wireValue) {
			if f.message != nil {
				d.readable(f.message, inner, v.bytes, depth+1)
			}
		})
	}
	d.wire = d.wire[:base]
}

// convert writes a message. If typeName is not empty, an object of fields has it as a member.
func (d *planDecoder) convert(p *messagePlan, b, typeName []byte, depth int) {
	if p.form == formLibrary || p.form == formDecimal && d.options.Convert {
		library := d.protobufDecoder // a copy, so that d stays on the stack
		if m := library.unmarshal(p.descriptor, b); m != nil {
			library.message(m, string(typeName))
		}
		d.treeBytes = library.treeBytes
		return
	}
	base := len(d.wire)
	switch found := d.scan(p, b, depth); {
	case d.err != nil:
	case p.form == formTimestamp:
		d.timestamp(int64(found[p.field(1).index].bits), int32(found[p.field(2).index].bits))
	case p.form == formWrapper || p.form == formContainer:
		d.content(p.fields[0], &found[0], depth)
	case p.form == formValue:
		d.choice(p, found, depth)
	default:
		d.object(p, found, typeName, depth)
	}
	d.wire = d.wire[:base]
}

func (d *planDecoder) object(p *messagePlan, found []wireValue, typeName []byte, depth int) {
	if d.raw("{"); len(typeName) > 0 { // it sorts before every field
		d.raw(`"` + nameMember + `":`)
		d.text(typeName)
		d.raw(",")
	}
	for i, f := range p.fields {
		if (found[i].set || !f.presence) && d.spend(1) {
			d.path, d.JSON = append(d.path, segment{f.name, -1}), append(d.JSON, f.key...)
			d.content(f, &found[i], depth)
			d.endElement()
		}
	}
	d.close('}')
}

func (d *planDecoder) choice(p *messagePlan, found []wireValue, depth int) {
	for i, f := range p.fields {
		if found[i].set && f.enum == nil {
			d.single(f, &found[i], depth)
			return
		}
	}
	d.raw("null")
}

// timestamp writes 0, 3, 6 or 9 decimal places, as protojson does.
func (d *planDecoder) timestamp(seconds int64, nanos int32) {
	d.require(seconds >= minTimestamp && seconds <= maxTimestamp && nanos >= 0 && nanos < 1e9)
	d.JSON = time.Unix(seconds, int64(nanos)).UTC().AppendFormat(append(d.JSON, '"'), time.RFC3339Nano)
	if d.JSON = d.JSON[:len(d.JSON)-len("Z")]; nanos != 0 {
		places := len(d.JSON) - 1 - bytes.LastIndexByte(d.JSON, '.')
		d.raw("00"[:(3-places%3)%3])
	}
	d.raw(`Z"`)
}

func (d *planDecoder) content(f *protoField, v *wireValue, depth int) {
	switch {
	case f.isMap:
		first := d.open()
		d.each(f, *v, func(v wireValue) { d.entry(f.message, v.bytes, depth+1) })
		size := len(d.JSON)
		d.closeObject(first)
		d.require(len(d.JSON) >= size) // or else a key was repeated
	case f.repeated:
		d.raw("[")
		i := 0
		d.each(f, *v, func(v wireValue) {
			d.beginElement(i)
			d.single(f, &v, depth)
			d.endElement()
			i++
		})
		d.close(']')
	default:
		d.single(f, v, depth)
	}
}

// entry writes an entry of a map, whose fields are its key and its value.
func (d *planDecoder) entry(p *messagePlan, b []byte, depth int) {
	base := len(d.wire)
	found := d.scan(p, b, depth)
	key, value := found[0].bytes, p.fields[1]
	if start := len(d.JSON); p.fields[0].kind != protoreflect.StringKind {
		d.single(p.fields[0], &found[0], depth)
		key, d.JSON = bytes.Clone(d.JSON[start:]), d.JSON[:start]
	}
	d.require(found[1].set || value.enum == nil || value.enum.zero == 0)
	d.beginMember(key)
	d.single(value, &found[1], depth)
	d.endMember()
	d.wire = d.wire[:base]
}

func (d *planDecoder) single(f *protoField, v *wireValue, depth int) {
	switch f.kind {
	case protoreflect.MessageKind:
		d.convert(f.message, v.bytes, nil, depth+1)
	case protoreflect.StringKind:
		d.text(v.bytes)
	case protoreflect.BytesKind:
		d.binary(v.bytes)
	case protoreflect.BoolKind:
		d.JSON = strconv.AppendBool(d.JSON, v.bits != 0)
	case protoreflect.EnumKind:
		if name := f.enum.names[int32(v.bits)]; name != nil {
			d.text(name)
		} else {
			d.integer(int64(int32(v.bits)))
		}
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind:
		d.integer(int64(int32(v.bits)))
	case protoreflect.Int64Kind, protoreflect.Sfixed64Kind:
		d.integer(int64(v.bits))
	case protoreflect.Sint32Kind:
		d.integer(protowire.DecodeZigZag(v.bits & math.MaxUint32))
	case protoreflect.Sint64Kind:
		d.integer(protowire.DecodeZigZag(v.bits))
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		d.integer(int64(uint32(v.bits)))
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		d.JSON = strconv.AppendUint(d.JSON, v.bits, 10)
	case protoreflect.FloatKind:
		d.float(float64(math.Float32frombits(uint32(v.bits))), 32)
	case protoreflect.DoubleKind:
		d.float(math.Float64frombits(v.bits), 64)
	default:
		d.fail(errDeclined)
	}
}
