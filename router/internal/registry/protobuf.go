package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

type protobufCodec struct {
	file   protoreflect.FileDescriptor
	types  linker.Resolver
	output protoreflect.MessageDescriptor
	index  []byte // the encoded position of output in file

	plans   map[protoreflect.FullName]*messagePlan
	readers map[protoreflect.FullName]*messagePlan // if set, types is from that reader schema too
}

func newProtobuf(s *source, size *protobufSize) (*protobufCodec, error) {
	const name = "schema"
	sources, message := builtinImports(), s.message
	for _, d := range append(s.dependencies, dependency{name, s.Schema.Schema}) {
		if err := size.add(d.text); err != nil {
			return nil, err
		}
		sources[d.name] = d.text
	}
	resolver := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(sources)}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(resolver), MaxParallelism: 1}
	files, err := compiler.Compile(context.Background(), name)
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
	c.index, c.plans = header[headerBytes:], planProtobuf(file, sources)
	return c, nil
}

// recoverProtobuf is deferred around protobuf reflection, which panics if a schema declares a
// well-known type with other fields.
func recoverProtobuf(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the schema may redefine a well-known type: %v", cause)
	}
}

func (c *protobufCodec) appendFromJSON(b, value []byte) (_ []byte, err error) {
	defer recoverProtobuf(&err)
	if err := checkTreeSize(value); err != nil {
		return nil, err
	}
	b = append(b, c.index...)
	if out, ok := c.appendByPlan(b, value); ok {
		return out, nil
	}
	return c.appendMessage(b, c.output, c.withoutName(value))
}

func (c *protobufCodec) appendByPlan(b, value []byte) ([]byte, bool) {
	t := tokenizers.Get().(*tokenizer)
	defer tokenizers.Put(t)
	v, err := t.parse(value)
	e := planEncoder{codec: c, stack: &t.stack, out: b}
	ok := err == nil && !t.lossy && strings.Trim(t.rest, " \t\r\n") == "" && e.message(c.plans[c.output.FullName()], v, 0)
	return e.out, ok
}

// appendMessage converts JSON with the library.
func (c *protobufCodec) appendMessage(b []byte, descriptor protoreflect.MessageDescriptor, value []byte) ([]byte, error) {
	m := dynamicpb.NewMessage(descriptor)
	if err := (protojson.UnmarshalOptions{Resolver: c.types, RecursionLimit: maxProtobufDepth}).Unmarshal(value, m); err != nil {
		return nil, err
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(b, m)
}

// withoutName removes the member that Options.InlineNames adds, if it names the output message.
func (c *protobufCodec) withoutName(value []byte) []byte {
	var members map[string]json.RawMessage
	if !bytes.Contains(value, []byte(nameMember)) || json.Unmarshal(value, &members) != nil ||
		string(members[nameMember]) != `"`+string(c.output.FullName())+`"` {
		return value
	}
	delete(members, nameMember)
	value, _ = json.Marshal(members) // the members are valid JSON
	return value
}

func (c *protobufCodec) decode(o *Output, f Frame) {
	defer recoverProtobuf(&o.err)
	descriptor, payload, err := c.locate(f)
	if err != nil {
		o.fail(err)
		return
	}
	if !c.decodeByPlan(o, descriptor, payload) {
		wasted := o.Cost()
		o.reset(o.options, len(f.Payload))
		c.decodeByLibrary(o, descriptor, payload)
		o.steps += wasted
	}
}

func (c *protobufCodec) decodeByPlan(o *Output, descriptor protoreflect.MessageDescriptor, payload []byte) bool {
	d, p := planDecoder{protobufDecoder{Output: o, types: c.types}}, c.plans[descriptor.FullName()]
	if writer := p; c.readers != nil {
		if p = c.readers[descriptor.FullName()]; p == nil {
			return false
		}
		d.readable(writer, p, payload, 0)
	}
	var inline []byte
	if o.name(p.name); o.options.InlineNames {
		inline = p.name
	}
	d.convert(p, payload, inline, 0)
	return o.fits(0)
}

func (c *protobufCodec) decodeByLibrary(o *Output, descriptor protoreflect.MessageDescriptor, payload []byte) {
	d, inline := protobufDecoder{Output: o, types: c.types}, ""
	if c.readers != nil {
		if descriptor = d.resolve(descriptor, payload); descriptor == nil {
			return
		}
	}
	if o.name([]byte(descriptor.FullName())); o.options.InlineNames {
		inline = string(descriptor.FullName())
	}
	if m := d.unmarshal(descriptor, payload); m != nil {
		d.message(m, inline)
	}
}

// locate returns the message type of a frame, and its payload without the message index.
func (c *protobufCodec) locate(f Frame) (descriptor protoreflect.MessageDescriptor, payload []byte, err error) {
	var index []int
	if payload = f.Payload; f.index == nil && len(payload) > 0 && payload[0] == 0 { // the first message
		payload = payload[1:]
	} else if f.index == nil {
		index, payload, err = new(sr.ConfluentHeader).DecodeIndex(payload, maxProtobufDepth)
	} else if len(f.index) > 0 {
		index, _, err = new(sr.ConfluentHeader).DecodeIndex(f.index, maxProtobufDepth)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("invalid message index: %w", err)
	}
	messages := c.file.Messages()
	descriptor = messages.Get(0)
	for _, i := range index {
		if descriptor = messageAt(messages, i); descriptor == nil {
			return nil, nil, fmt.Errorf("there is no message at index %v", index)
		}
		messages = descriptor.Messages()
	}
	return descriptor, payload, nil
}

// messageAt returns nil if there is no such message. Some serializers count the generated entry
// types of map fields, and others do not. A record is never such an entry, so an index that selects
// one must be of the second kind.
func messageAt(messages protoreflect.MessageDescriptors, index int) protoreflect.MessageDescriptor {
	if index >= 0 && index < messages.Len() && !messages.Get(index).IsMapEntry() {
		return messages.Get(index)
	}
	for i := range messages.Len() {
		if m := messages.Get(i); !m.IsMapEntry() {
			if index--; index == -1 {
				return m
			}
		}
	}
	return nil
}
