package registry

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/sr"
)

const (
	headerBytes = 5  // a zero byte and the big-endian schema ID
	guidBytes   = 17 // the byte 1 and a GUID, which producers write only to headers
)

// ID identifies a schema by its number in a registry context, or by its GUID.
type ID struct {
	number int
	guid   [16]byte
	isGUID bool
}

func (id ID) String() string {
	if g := id.guid; id.isGUID {
		return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
	}
	return strconv.Itoa(id.number)
}

// Frame is a record's key or value, split from its schema ID.
type Frame struct {
	ID      ID
	Payload []byte
	index   []byte // the Protobuf message index; nil if it starts the payload
}

// Split finds the schema ID in the value of a header or, if that is nil, at the start of data.
func Split(data, header []byte) (f Frame, ok bool) {
	prefix := data
	if header != nil {
		prefix = header
	}
	switch {
	case len(prefix) >= headerBytes && prefix[0] == 0:
		f.ID.number, f.Payload = int(int32(binary.BigEndian.Uint32(prefix[1:]))), prefix[headerBytes:]
	case len(header) >= guidBytes && header[0] == 1:
		f.ID, f.Payload = ID{guid: [16]byte(prefix[1:]), isGUID: true}, prefix[guidBytes:]
	default:
		return f, false
	}
	if header != nil {
		f.index, f.Payload = f.Payload, data
	}
	return f, true
}

type codec interface {
	decode(o *Output, f Frame)
	appendFromJSON(b, value []byte) ([]byte, error)
}

// Schema is a compiled schema. It is safe for concurrent use.
type Schema struct {
	id    int // for Encode
	codec codec
	size  int
}

// Size returns an estimate of the schema's memory in bytes.
func (s *Schema) Size() int { return s.size }

// IsJSON reports whether s is a JSON Schema.
func (s *Schema) IsJSON() bool {
	_, ok := s.codec.(jsonCodec)
	return ok
}

// Decode converts a frame that has this schema's ID to JSON.
func (s *Schema) Decode(o *Output, f Frame, options Options) error {
	o.reset(options, len(f.Payload))
	if s.codec.decode(o, f); !o.fits(0) {
		return fmt.Errorf("the data does not match schema %v: %w", f.ID, o.err)
	}
	return nil
}

// Encode converts JSON to the wire format.
func (s *Schema) Encode(value []byte) ([]byte, error) {
	header := binary.BigEndian.AppendUint32(make([]byte, 1, headerBytes+len(value)), uint32(s.id))
	data, err := s.codec.appendFromJSON(header, value)
	if err != nil {
		return nil, fmt.Errorf("the value is not JSON that matches schema %d: %w", s.id, err)
	}
	return data, nil
}

// As020 returns a schema that encodes like Weir 0.2.0: the Avro schema "bytes" has a length prefix,
// and a value that fits several named types of a union takes the first.
func (s *Schema) As020() *Schema {
	old := *s
	if c, ok := s.codec.(avroCodec); ok {
		old.codec = avroCodec{plan: c.plan, as020: true}
	}
	return &old
}

// ReadAs returns a schema that decodes the data of s to the JSON of reader.
func (s *Schema) ReadAs(reader *Schema) (*Schema, error) {
	switch w := s.codec.(type) {
	case avroCodec:
		if r, ok := reader.codec.(avroCodec); ok {
			plan, size, err := planAvro(w.plan.writer, r.plan.writer)
			return &Schema{codec: avroCodec{plan: plan}, size: s.size + size}, err
		}
	case *protobufCodec:
		if r, ok := reader.codec.(*protobufCodec); ok {
			return &Schema{codec: &protobufCodec{file: w.file, types: r.types, plans: w.plans, readers: r.plans}, size: s.size}, nil
		}
	}
	return nil, errors.New("the reader schema is of another format")
}

// Compile compiles an Avro or Protobuf schema that has no references.
func Compile(text string, protobuf bool) (*Schema, error) {
	s := source{Schema: sr.Schema{Schema: text}}
	if protobuf {
		s.Type = sr.TypeProtobuf
	}
	return s.compile()
}

// source is the input of the compiler.
type source struct {
	sr.Schema
	dependencies []dependency // each after its own dependencies
	message      string       // the Protobuf message to write
	strict       bool         // the schema is about to be registered
}

// dependency is a referenced schema.
type dependency struct{ name, text string }

var errSchemaTooLarge = fmt.Errorf("the schema and its references have more than %d bytes", maxSchemaBytes)

func (s *source) compile() (_ *Schema, err error) {
	textBytes := len(s.Schema.Schema)
	for _, d := range s.dependencies {
		textBytes += len(d.text)
	}
	if textBytes > maxSchemaBytes {
		return nil, errSchemaTooLarge
	}
	schema := &Schema{}
	switch s.Type {
	case sr.TypeAvro:
		var root *avroType
		var c avroCodec
		if root, err = parseAvro(s.Schema.Schema, s.dependencies, s.strict); err == nil {
			c.plan, schema.size, err = planAvro(root, root)
		}
		schema.codec = c
	case sr.TypeProtobuf:
		var size protobufSize
		schema.codec, err = newProtobuf(s, &size)
		schema.size = size.tokens*objectBytes + size.nameBytes
	default:
		schema.codec, schema.size = newJSONCodec(s.Schema.Schema, s.dependencies)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot compile the %v schema: %.500s", s.Type, err)
	}
	const memoryPerTextByte = 8
	schema.size += memoryPerTextByte * textBytes
	return schema, nil
}
