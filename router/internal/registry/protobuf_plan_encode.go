package registry

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// planEncoder converts JSON to the bytes that the library writes in its deterministic mode. Its
// methods return false to decline.
type planEncoder struct {
	codec *protobufCodec
	stack *tokenStack
	out   []byte
}

func (e *planEncoder) message(p *messagePlan, v *token, depth int) bool {
	switch {
	case depth > maxPlanDepth:
		return false
	case p.form == formObject || p.form == formDecimal:
		return v.kind == jsonObject && e.object(p, v, depth)
	case depth == 0 && v.kind == jsonObject: // see withoutName
		return false
	case p.form == formTimestamp:
		return v.kind == jsonString && e.timestamp(v.text)
	case p.form == formWrapper || p.form == formContainer:
		return e.field(p.fields[0], v, depth)
	case p.form == formValue:
		numbers := [...]protowire.Number{jsonNull: 1, jsonNumber: 2, jsonString: 3, jsonBool: 4, jsonObject: 5, jsonArray: 6}
		return e.field(p.field(numbers[v.kind]), v, depth)
	}
	text := []byte(v.text)
	if v.kind == jsonString {
		text, _ = json.Marshal(v.text) // a string cannot fail
	}
	var err error
	e.out, err = e.codec.appendMessage(e.out, p.descriptor, text)
	return err == nil
}

// absent reports whether v leaves a field unset.
func (f *protoField) absent(v *token) bool {
	return v == nil || v.kind == jsonNull && (f.enum == nil || !f.enum.isNull) &&
		(f.message == nil || string(f.message.name) != "google.protobuf.Value")
}

func (e *planEncoder) object(p *messagePlan, v *token, depth int) bool {
	members := e.stack.push(len(p.fields))
	defer e.stack.pop(len(p.fields))
	for m := v.first; m != nil; m = m.next {
		if f := p.byName[m.name]; f != nil && members[f.index] == nil {
			members[f.index] = m
		} else if depth > 0 || m.name != nameMember || m.kind != jsonString || m.text != string(p.name) {
			return false
		}
	}
	for _, f := range p.wireOrder {
		if m := members[f.index]; !f.absent(m) && !e.field(f, m, depth) {
			return false
		}
	}
	return p.valid(func(i int) bool { return !p.fields[i].absent(members[i]) })
}

func (e *planEncoder) timestamp(text string) bool {
	t, err := time.Parse(time.RFC3339Nano, text)
	_, fraction, _ := strings.Cut(text, ".")
	for i, n := range [...]int64{t.Unix(), int64(t.Nanosecond())} {
		if n != 0 {
			e.tag(protowire.Number(i+1), protowire.VarintType)
			e.out = protowire.AppendVarint(e.out, uint64(n))
		}
	}
	return err == nil && t.Unix() >= minTimestamp && t.Unix() <= maxTimestamp && strings.IndexAny(fraction, "Z+-") <= 9 && !strings.Contains(text, ",")
}

func (e *planEncoder) tag(number protowire.Number, wire protowire.Type) {
	e.out = binary.AppendUvarint(e.out, protowire.EncodeTag(number, wire))
}

// open reserves one byte for a length, and returns the argument for close.
func (e *planEncoder) open() int {
	e.out = append(e.out, 0)
	return len(e.out)
}

func (e *planEncoder) close(start int) bool {
	var length [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(length[:], uint64(len(e.out)-start))
	e.out[start-1] = length[0]
	e.out = slices.Insert(e.out, start, length[1:n]...)
	return true
}

func (e *planEncoder) field(f *protoField, v *token, depth int) bool {
	switch {
	case f.isMap:
		return v.kind == jsonObject && e.entries(f, v, depth+1)
	case f.repeated:
		return v.kind == jsonArray && (v.count == 0 || e.list(f, v, depth))
	}
	before := len(e.out)
	e.tag(f.number, f.wire)
	start := len(e.out)
	if !e.single(f, v, depth) {
		return false
	}
	if !f.presence && !slices.ContainsFunc(e.out[start:], func(b byte) bool { return b != 0 }) {
		e.out = e.out[:before] // the default
	}
	return true
}

func (e *planEncoder) list(f *protoField, v *token, depth int) bool {
	var start int
	if f.packed {
		e.tag(f.number, protowire.BytesType)
		start = e.open()
	}
	for element := v.first; element != nil; element = element.next {
		if !f.packed {
			e.tag(f.number, f.wire)
		}
		if !e.single(f, element, depth) {
			return false
		}
	}
	return !f.packed || e.close(start)
}

func (e *planEncoder) entries(f *protoField, v *token, depth int) bool {
	members, key, value := e.stack.pushSorted(v), f.message.fields[0], f.message.fields[1]
	defer e.stack.pop(int(v.count))
	if key.kind != protoreflect.StringKind {
		slices.SortFunc(members, func(a, b *token) int { return compareIntegers(a.name, b.name) })
	}
	for _, m := range members {
		e.tag(f.number, f.wire)
		start := e.open()
		if e.tag(key.number, key.wire); !e.scalar(key, jsonString, m.name) {
			return false
		}
		if e.tag(value.number, value.wire); !e.single(value, m, depth) {
			return false
		}
		e.close(start)
	}
	return len(members) == int(v.count)
}

// compareIntegers orders decimal integers that have no leading zeros.
func compareIntegers(a, b string) int {
	if strings.HasPrefix(a, "-") != strings.HasPrefix(b, "-") {
		return strings.Compare(a, b)
	}
	if strings.HasPrefix(a, "-") {
		a, b = b, a
	}
	return cmp.Or(len(a)-len(b), strings.Compare(a, b))
}

func (e *planEncoder) single(f *protoField, v *token, depth int) bool {
	if f.message == nil {
		return e.scalar(f, v.kind, v.text)
	}
	start := e.open()
	return e.message(f.message, v, depth+1) && e.close(start)
}

func (e *planEncoder) scalar(f *protoField, kind jsonKind, text string) bool {
	switch f.kind {
	case protoreflect.StringKind:
		e.out = protowire.AppendString(e.out, text)
		return kind == jsonString
	case protoreflect.BytesKind:
		start := e.open()
		var err error
		e.out, err = base64.StdEncoding.AppendDecode(e.out, []byte(text))
		return err == nil && kind == jsonString && len(text)%4 == 0 && e.close(start)
	}
	bits, ok := f.bits(kind, text)
	switch f.wire {
	case protowire.Fixed32Type:
		e.out = protowire.AppendFixed32(e.out, uint32(bits))
	case protowire.Fixed64Type:
		e.out = protowire.AppendFixed64(e.out, bits)
	default:
		e.out = protowire.AppendVarint(e.out, bits)
	}
	return ok
}

// bits returns the wire value of a number, a boolean or an enum.
func (f *protoField) bits(kind jsonKind, text string) (uint64, bool) {
	switch {
	case f.kind == protoreflect.BoolKind:
		return protowire.EncodeBool(text == "true"), kind == jsonBool
	case f.kind == protoreflect.DoubleKind:
		n, err := strconv.ParseFloat(text, 64)
		return math.Float64bits(n), err == nil && kind == jsonNumber
	case f.kind == protoreflect.FloatKind:
		n, err := strconv.ParseFloat(text, 32)
		return uint64(math.Float32bits(float32(n))), err == nil && kind == jsonNumber
	case f.enum != nil && kind == jsonString:
		n, ok := f.enum.numbers[text]
		return uint64(n), ok
	case f.enum != nil && kind == jsonNull:
		return 0, f.enum.isNull
	}
	if digits := strings.TrimPrefix(text, "-"); digits == "" || digits[0] < '1' {
		return 0, text == "0"
	}
	switch f.kind {
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		n, err := strconv.ParseUint(text, 10, 64)
		return n, err == nil
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		n, err := strconv.ParseUint(text, 10, 32)
		return n, err == nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	wide := f.kind == protoreflect.Int64Kind || f.kind == protoreflect.Sint64Kind || f.kind == protoreflect.Sfixed64Kind
	ok := err == nil && (wide || n == int64(int32(n)))
	if f.kind == protoreflect.Sint32Kind || f.kind == protoreflect.Sint64Kind {
		return protowire.EncodeZigZag(n), ok
	}
	return uint64(n), ok
}
