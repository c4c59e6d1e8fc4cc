package registry

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// messagePlan says how to convert a Protobuf message directly between the wire format and JSON. It
// is compiled once per schema.
//
// Plans handle what ordinary serializers write. They decline anything else, such as groups, a field
// that is set twice, or invalid data. The Protobuf library then converts the whole record, so all
// errors come from one place. FuzzProtobufPlan compares the two.
type messagePlan struct {
	descriptor protoreflect.MessageDescriptor
	name       []byte
	form       messageForm

	fields    []*protoField // in the order of the JSON, which is by name
	wireOrder []*protoField // in the order in which the library writes them
	low       [32]*protoField
	high      map[protowire.Number]*protoField
	byName    map[string]*protoField // with JSON names
	exclusive []*protoField          // members of oneofs, with those of one oneof together
	required  []*protoField
}

// messageForm is the shape of a message's JSON.
type messageForm uint8

const (
	formObject    messageForm = iota
	formTimestamp             // RFC 3339
	formWrapper               // its only field, a scalar
	formContainer             // its only field: Struct and ListValue
	formValue                 // the field that is set
	formDecimal               // Confluent's; an object unless Options.Convert is set
	formLibrary               // the library converts this message
)

type protoField struct {
	index     int // in messagePlan.fields
	name, key []byte
	number    protowire.Number
	kind      protoreflect.Kind
	wire      protowire.Type // of one element
	oneof     int            // -1 if it is in none

	repeated, packed, isMap, presence bool

	message *messagePlan
	enum    *enumPlan
}

type enumPlan struct {
	names   map[int32][]byte
	numbers map[string]int32
	zero    int32 // the default
	isNull  bool  // google.protobuf.NullValue
}

func (p *messagePlan) field(number protowire.Number) *protoField {
	if int(number) < len(p.low) {
		return p.low[number]
	}
	return p.high[number]
}

// valid checks the oneofs and the required fields. isSet takes the index of a field.
func (p *messagePlan) valid(isSet func(int) bool) bool {
	last := -1
	for _, f := range p.exclusive {
		if isSet(f.index) {
			if f.oneof == last {
				return false
			}
			last = f.oneof
		}
	}
	return !slices.ContainsFunc(p.required, func(f *protoField) bool { return !isSet(f.index) })
}

type protobufPlanner struct {
	sources  map[string]string // all files but Google's own
	messages map[protoreflect.FullName]*messagePlan
	enums    map[protoreflect.FullName]*enumPlan
}

// planProtobuf returns plans for the messages of a file, and for those that they contain.
func planProtobuf(file protoreflect.FileDescriptor, sources map[string]string) map[protoreflect.FullName]*messagePlan {
	c := protobufPlanner{sources, map[protoreflect.FullName]*messagePlan{}, map[protoreflect.FullName]*enumPlan{}}
	c.all(file.Messages())
	return c.messages
}

func (c *protobufPlanner) all(messages protoreflect.MessageDescriptors) {
	for i := range messages.Len() {
		c.message(messages.Get(i))
		c.all(messages.Get(i).Messages())
	}
}

func (c *protobufPlanner) message(d protoreflect.MessageDescriptor) *messagePlan {
	if p := c.messages[d.FullName()]; p != nil {
		return p
	}
	p := &messagePlan{
		descriptor: d, name: []byte(d.FullName()), form: c.form(d),
		high: map[protowire.Number]*protoField{}, byName: map[string]*protoField{},
	}
	c.messages[d.FullName()] = p
	for i := range d.Fields().Len() {
		c.addField(p, d.Fields().Get(i))
	}
	slices.SortFunc(p.fields, func(a, b *protoField) int { return bytes.Compare(a.name, b.name) })
	for i, f := range p.fields {
		f.index = i
	}
	p.wireOrder = slices.SortedFunc(slices.Values(p.fields), func(a, b *protoField) int {
		return cmp.Or(cmp.Compare(a.oneof, b.oneof), cmp.Compare(a.number, b.number))
	})
	if i := slices.IndexFunc(p.wireOrder, func(f *protoField) bool { return f.oneof >= 0 }); i >= 0 {
		p.exclusive = p.wireOrder[i:]
	}
	return p
}

func (c *protobufPlanner) form(d protoreflect.MessageDescriptor) messageForm {
	_, redefined := c.sources[d.ParentFile().Path()]
	switch name := d.Name(); {
	case d.ExtensionRanges().Len() > 0:
	case d.FullName() == confluentDecimal:
		return formDecimal
	case !isWellKnown(d.FullName()):
		return formObject
	case redefined:
	case name == "Timestamp":
		return formTimestamp
	case name == "Struct" || name == "ListValue":
		return formContainer
	case name == "Value":
		return formValue
	case strings.HasSuffix(string(name), "Value"):
		return formWrapper
	}
	return formLibrary
}

func (c *protobufPlanner) addField(p *messagePlan, d protoreflect.FieldDescriptor) {
	f := &protoField{
		name: []byte(d.Name()), key: memberKey([]byte(d.Name())), number: d.Number(), kind: d.Kind(), oneof: -1,
		repeated: d.Cardinality() == protoreflect.Repeated, packed: d.IsPacked(), isMap: d.IsMap(), presence: d.HasPresence(),
	}
	switch f.kind {
	case protoreflect.GroupKind:
		f.wire, p.form = protowire.StartGroupType, formLibrary
	case protoreflect.MessageKind:
		f.wire, f.message = protowire.BytesType, c.message(d.Message())
	case protoreflect.StringKind, protoreflect.BytesKind:
		f.wire = protowire.BytesType
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		f.wire = protowire.Fixed64Type
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		f.wire = protowire.Fixed32Type
	case protoreflect.EnumKind:
		f.enum = c.enum(d.Enum())
	}
	if oneof := d.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
		f.oneof = oneof.Index()
	}
	if d.Cardinality() == protoreflect.Required {
		p.required = append(p.required, f)
	}
	if p.fields = append(p.fields, f); int(f.number) < len(p.low) {
		p.low[f.number] = f
	} else {
		p.high[f.number] = f
	}
	for _, name := range []string{d.JSONName(), d.TextName()} {
		if other, taken := p.byName[name]; taken && other != f || name == nameMember || strings.HasPrefix(name, "[") {
			p.byName[name] = nil // the library decides
		} else {
			p.byName[name] = f
		}
	}
}

func (c *protobufPlanner) enum(d protoreflect.EnumDescriptor) *enumPlan {
	if c.enums[d.FullName()] == nil {
		p := &enumPlan{names: map[int32][]byte{}, numbers: map[string]int32{}, isNull: d.FullName() == "google.protobuf.NullValue"}
		for i := d.Values().Len() - 1; i >= 0; i-- { // the first alias wins
			name, number := d.Values().Get(i).Name(), int32(d.Values().Get(i).Number())
			p.names[number], p.numbers[string(name)], p.zero = []byte(name), number, number
		}
		c.enums[d.FullName()] = p
	}
	return c.enums[d.FullName()]
}

const (
	// maxPlanDepth leaves messages near maxProtobufDepth to the library.
	maxPlanDepth = maxProtobufDepth / 3
	// A Timestamp is in the years 1 to 9999.
	minTimestamp, maxTimestamp = -62135596800, 253402300799
)
