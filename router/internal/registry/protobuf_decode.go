package registry

import (
	"fmt"
	"strconv"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// protobufDecoder differs from protojson in that 64-bit integers stay numbers, so that expressions
// and functions can calculate with them, and in that it has limits.
type protobufDecoder struct {
	*Output
	types     linker.Resolver
	treeBytes int
}

// unmarshal returns nil after a failure.
func (d *protobufDecoder) unmarshal(descriptor protoreflect.MessageDescriptor, payload []byte) protoreflect.Message {
	d.treeBytes += len(payload)
	if d.measure(descriptor, payload, 0); d.err != nil {
		return nil
	}
	m := dynamicpb.NewMessage(descriptor)
	if d.fail(proto.UnmarshalOptions{RecursionLimit: maxProtobufDepth}.Unmarshal(payload, m)); d.err != nil {
		return nil
	}
	return m
}

// measure estimates the memory of a message before it is parsed. An empty message takes 2 bytes on
// the wire, and a hundred times that in memory.
func (d *protobufDecoder) measure(descriptor protoreflect.MessageDescriptor, b []byte, depth int) {
	if d.treeBytes += objectBytes; depth > maxProtobufDepth {
		d.fail(errTooDeep)
	}
	d.spend(descriptor.Fields().Len() / stepsPerByte) // absent fields are visited too
	for len(b) > 0 && d.spend(1) {
		number, wire, size := protowire.ConsumeField(b)
		if size < 0 {
			d.fail(errTruncated)
			return
		}
		_, _, tagSize := protowire.ConsumeTag(b)
		var content []byte
		switch wire {
		case protowire.BytesType:
			content, _ = protowire.ConsumeBytes(b[tagSize:])
		case protowire.StartGroupType:
			content, _ = protowire.ConsumeGroup(number, b[tagSize:])
			d.spend(size / stepsPerByte)
		}
		if f := descriptor.Fields().ByNumber(number); f != nil {
			d.measureField(f, content, depth)
		}
		if b = b[size:]; d.treeBytes > maxTreeBytes {
			d.fail(errTreeTooLarge)
		}
	}
}

func (d *protobufDecoder) measureField(f protoreflect.FieldDescriptor, content []byte, depth int) {
	if oneof := f.ContainingOneof(); oneof != nil { // setting one field clears all the others
		d.spend(oneof.Fields().Len() / stepsPerByte)
	}
	packed := 0
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		d.measure(f.Message(), content, depth+1)
	case protoreflect.StringKind, protoreflect.BytesKind:
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		packed = len(content) / 8
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		packed = len(content) / 4
	default:
		for _, c := range content {
			if c < 0x80 { // the last byte of a varint
				packed++
			}
		}
	}
	d.treeBytes += (1 + packed) * memberBytes
}

// hasOwnForm reports whether the JSON of a message is something other than its fields.
func (d *protobufDecoder) hasOwnForm(name protoreflect.FullName) bool {
	return isWellKnown(name) || d.options.Convert && name == confluentDecimal
}

const confluentDecimal = "confluent.type.Decimal"

func isWellKnown(name protoreflect.FullName) bool {
	switch name.Name() {
	case "Any", "Timestamp", "Duration", "FieldMask", "Struct", "ListValue", "Value", "BoolValue", "BytesValue",
		"StringValue", "DoubleValue", "FloatValue", "Int32Value", "Int64Value", "UInt32Value", "UInt64Value":
		return name.Parent() == "google.protobuf"
	}
	return false
}

// message writes m. If typeName is not empty, an object of fields has it as a member.
func (d *protobufDecoder) message(m protoreflect.Message, typeName string) {
	if len(d.path) > 2*maxProtobufDepth { // each Any is parsed separately
		d.fail(errTooDeep)
		return
	}
	if d.hasOwnForm(m.Descriptor().FullName()) {
		d.wellKnown(m)
		return
	}
	fields, first := m.Descriptor().Fields(), d.open()
	if typeName != "" {
		d.textMember(nameMember, []byte(typeName))
	}
	for i := 0; i < fields.Len() && d.err == nil; i++ {
		if f := fields.Get(i); !f.HasPresence() || m.Has(f) {
			d.beginMember([]byte(f.Name()))
			d.field(m, f)
			d.endMember()
		}
	}
	d.closeObject(first)
}

func (d *protobufDecoder) field(m protoreflect.Message, f protoreflect.FieldDescriptor) {
	switch v := m.Get(f); {
	case f.IsMap():
		first := d.open()
		v.Map().Range(func(key protoreflect.MapKey, v protoreflect.Value) bool {
			d.beginMember([]byte(key.String()))
			d.element(f.MapValue(), v)
			d.endMember()
			return d.err == nil
		})
		d.closeObject(first)
	case f.IsList():
		d.raw("[")
		for i := 0; i < v.List().Len() && d.err == nil; i++ {
			d.beginElement(i)
			d.element(f, v.List().Get(i))
			d.endElement()
		}
		d.close(']')
	default:
		d.element(f, v)
	}
}

func (d *protobufDecoder) element(f protoreflect.FieldDescriptor, value protoreflect.Value) {
	if !d.spend(1) {
		return
	}
	switch v := value.Interface().(type) {
	case protoreflect.Message:
		d.message(v, "")
	case protoreflect.EnumNumber:
		d.spend(f.Enum().Values().Len() / copiedPerStep) // the search is linear
		if symbol := f.Enum().Values().ByNumber(v); symbol != nil {
			d.text([]byte(symbol.Name()))
		} else {
			d.integer(int64(v))
		}
	case bool:
		d.raw(strconv.FormatBool(v))
	case int32, int64:
		d.integer(value.Int())
	case uint32, uint64:
		d.JSON = strconv.AppendUint(d.JSON, value.Uint(), 10)
	case float32:
		d.float(float64(v), 32)
	case float64:
		d.float(v, 64)
	case string:
		d.text([]byte(v))
	case []byte:
		d.binary(v)
	}
}

func (d *protobufDecoder) wellKnown(m protoreflect.Message) {
	field := m.Descriptor().Fields().ByNumber
	switch m.Descriptor().Name() {
	case "Any":
		d.unpack(m.Get(field(1)).String(), m.Get(field(2)).Bytes())
	case "Decimal":
		d.decimal(m.Get(field(1)).Bytes(), m.Get(field(3)).Int(), true)
	case "Timestamp", "Duration", "FieldMask":
		text, err := protojson.Marshal(m.Interface())
		d.fail(err)
		d.JSON = append(d.JSON, text...)
	case "Value":
		if f := m.WhichOneof(m.Descriptor().Oneofs().Get(0)); f == nil || f.Enum() != nil {
			d.raw("null")
		} else {
			d.field(m, f)
		}
	default: // Struct, ListValue and the wrappers stand for their only field
		if f := field(1); f.HasPresence() && f.Message() != nil {
			d.fail(fmt.Errorf("the schema redefines %s", m.Descriptor().FullName()))
		} else {
			d.field(m, f)
		}
	}
}

// unpack writes an Any. If the schema lacks its type, the content stays binary.
func (d *protobufDecoder) unpack(url string, payload []byte) {
	if url == "" && len(payload) == 0 {
		d.raw("{}")
		return
	}
	var m protoreflect.Message
	if known, err := d.types.FindMessageByURL(url); err == nil {
		m = d.unmarshal(known.Descriptor(), payload)
	}
	if m != nil && !d.hasOwnForm(m.Descriptor().FullName()) {
		d.message(m, url)
		return
	}
	first := d.open()
	d.textMember(nameMember, []byte(url))
	if d.beginMember([]byte("value")); m != nil {
		d.message(m, "")
	} else {
		d.binary(payload)
	}
	d.endMember()
	d.closeObject(first)
}
