package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

const maxProtobufDepth = 100

type protobufCodec struct {
	file   protoreflect.FileDescriptor
	types  linker.Resolver
	output protoreflect.MessageDescriptor
	index  []byte // the encoded position of output in file
}

func newProtobuf(ctx context.Context, text string, dependencies []dependency, message string) (*protobufCodec, error) {
	const name = "schema"
	sources := map[string]string{name: text}
	for _, d := range dependencies {
		sources[d.name] = d.text
	}
	resolver := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(sources)}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(resolver)}
	files, err := compiler.Compile(ctx, name)
	if err != nil {
		return nil, err
	}
	file := files[0]
	if file.Messages().Len() == 0 {
		return nil, errors.New("it has no message")
	}
	c := &protobufCodec{file: file, types: linker.ResolverFromFile(file), output: file.Messages().Get(0)}
	if message != "" {
		var ok bool
		if c.output, ok = file.FindDescriptorByName(protoreflect.FullName(message)).(protoreflect.MessageDescriptor); !ok {
			return nil, fmt.Errorf("it has no message %q; use a full name, such as %s", message, file.Messages().Get(0).FullName())
		}
	}
	var index []int
	for d := protoreflect.Descriptor(c.output); d.Parent() != nil; d = d.Parent() {
		index = slices.Insert(index, 0, d.Index())
	}
	header, err := new(sr.ConfluentHeader).AppendEncode(nil, 0, index)
	if err != nil {
		return nil, err
	}
	c.index = header[headerBytes:]
	return c, nil
}

func (c *protobufCodec) appendFromJSON(b, value []byte) ([]byte, error) {
	m := dynamicpb.NewMessage(c.output)
	if err := (protojson.UnmarshalOptions{Resolver: c.types, RecursionLimit: maxProtobufDepth}).Unmarshal(value, m); err != nil {
		return nil, err
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(append(b, c.index...), m)
}

func (c *protobufCodec) toJSON(payload []byte) ([]byte, error) {
	index, payload, err := new(sr.ConfluentHeader).DecodeIndex(payload, maxProtobufDepth)
	if err != nil {
		return nil, fmt.Errorf("invalid message index: %w", err)
	}
	messages := c.file.Messages()
	descriptor := messages.Get(0)
	for _, i := range index {
		if i < 0 || i >= messages.Len() {
			return nil, fmt.Errorf("there is no message at index %v", index)
		}
		descriptor = messages.Get(i)
		messages = descriptor.Messages()
	}
	m := dynamicpb.NewMessage(descriptor)
	if err := (proto.UnmarshalOptions{RecursionLimit: maxProtobufDepth}).Unmarshal(payload, m); err != nil {
		return nil, err
	}
	return marshal(c.message(m))
}

// message differs from protojson in that 64-bit integers stay numbers, so that expressions and
// functions can calculate with them.
func (c *protobufCodec) message(m protoreflect.Message) any {
	switch name := m.Descriptor().FullName(); {
	case name == "google.protobuf.Int64Value" || name == "google.protobuf.UInt64Value":
		return c.fields(m)["value"]
	case name.Parent() == "google.protobuf":
		return wellKnown{m, c.types}
	}
	return c.fields(m)
}

func (c *protobufCodec) fields(m protoreflect.Message) map[string]any {
	fields, object := m.Descriptor().Fields(), map[string]any{}
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case f.IsMap():
			entries := map[string]any{}
			for key, v := range m.Get(f).Map().Range {
				entries[key.String()] = c.element(f.MapValue(), v)
			}
			object[string(f.Name())] = entries
		case f.IsList():
			list := m.Get(f).List()
			elements := make([]any, list.Len())
			for k := range elements {
				elements[k] = c.element(f, list.Get(k))
			}
			object[string(f.Name())] = elements
		case m.Has(f) || !f.HasPresence():
			object[string(f.Name())] = c.element(f, m.Get(f))
		}
	}
	return object
}

func (c *protobufCodec) element(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch v := v.Interface().(type) {
	case protoreflect.Message:
		return c.message(v)
	case protoreflect.EnumNumber:
		if symbol := f.Enum().Values().ByNumber(v); symbol != nil {
			return symbol.Name()
		}
	case []byte:
		if v == nil {
			return ""
		}
	}
	return v.Interface()
}

// wellKnown is a message with a JSON form of its own, such as Timestamp.
type wellKnown struct {
	message protoreflect.Message
	types   linker.Resolver
}

func (w wellKnown) MarshalJSON() ([]byte, error) {
	return protojson.MarshalOptions{Resolver: w.types, UseProtoNames: true}.Marshal(w.message.Interface())
}
