package registry

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/weir-run/weir/router/internal/expr"
)

// ConnectSchema is the schema that Kafka Connect's JSON converter writes next to a payload.
type ConnectSchema struct {
	// Type describes the payload to expressions, before and after Convert.
	Type *expr.Type
	// Convertible reports whether the schema contains a logical type.
	Convertible bool

	logical      logical
	fields       map[string]*ConnectSchema
	key, element *ConnectSchema
}

// ParseConnectSchema ignores the parts of a schema that it does not know.
func ParseConnectSchema(text []byte) (*ConnectSchema, error) {
	if len(text) > maxSchemaBytes {
		return nil, errSchemaTooLarge
	}
	v, err := parseJSON(text)
	return newConnectSchema(as[object](v)), err
}

func newConnectSchema(attributes object) *ConnectSchema {
	s := &ConnectSchema{Type: &expr.Type{}, logical: connectLogical(as[string](attributes["name"]), attributes["parameters"])}
	s.Convertible = s.logical.connect
	s.Type.Double = s.logical.scale > 0 || s.logical.kind == logicalVariableDecimal
	child := func(v any) *ConnectSchema {
		c := newConnectSchema(as[object](v))
		s.Convertible = s.Convertible || c.Convertible
		return c
	}
	switch as[string](attributes["type"]) {
	case "float", "double", "float32", "float64":
		s.Type.Double = true
	case "array":
		s.element = child(attributes["items"])
		s.Type.Elem = s.element.Type
	case "map":
		s.key, s.element = child(attributes["keys"]), child(attributes["values"])
		s.Type.Elem = s.element.Type
	case "struct":
		s.fields, s.Type.Fields = map[string]*ConnectSchema{}, map[string]*expr.Type{}
		for _, field := range as[[]any](attributes["fields"]) {
			if name, ok := as[object](field)["field"].(string); ok {
				s.fields[name] = child(field)
				s.Type.Fields[name] = s.fields[name].Type
			}
		}
	}
	return s
}

// Convert writes a payload with its dates, times and decimals in the form of Avro's logical types.
func (s *ConnectSchema) Convert(o *Output, payload []byte, options Options) error {
	v, err := parseJSON(payload)
	if err != nil {
		return err
	}
	o.reset(options, len(payload))
	s.write(o, v)
	o.fits(0)
	return o.err
}

// write accepts a nil schema, for a value that the schema does not describe.
func (s *ConnectSchema) write(o *Output, v any) {
	if s == nil {
		s = &ConnectSchema{}
	}
	if !o.spend(1) || s.writeLogical(o, v) {
		return
	}
	switch v := v.(type) {
	case nil:
		o.raw("null")
	case bool:
		o.raw(strconv.FormatBool(v))
	case json.Number:
		o.raw(string(v))
	case string:
		o.text([]byte(v))
	case []any:
		s.writeArray(o, v)
	case object:
		first := o.open()
		for name, member := range v {
			if o.beginMember([]byte(name)); s.fields != nil {
				s.fields[name].write(o, member)
			} else {
				s.element.write(o, member)
			}
			o.endMember()
		}
		o.closeObject(first)
	}
}

func (s *ConnectSchema) writeArray(o *Output, elements []any) {
	o.raw("[")
	for _, element := range elements {
		if pair := as[[]any](element); s.key != nil && len(pair) == 2 { // a map whose keys are not strings
			o.raw("[")
			s.key.write(o, pair[0])
			o.raw(",")
			s.element.write(o, pair[1])
			o.raw("]")
		} else {
			s.element.write(o, element)
		}
		o.raw(",")
	}
	o.close(']')
}

// writeLogical reports whether v was the raw form of a logical type. A decimal is already a number
// if the converter has decimal.format=NUMERIC.
func (s *ConnectSchema) writeLogical(o *Output, v any) bool {
	scale, isDecimal := s.logical.scale, s.logical.kind == logicalDecimal
	if s.logical.kind == logicalVariableDecimal {
		scale, isDecimal = asInt(as[object](v)["scale"])
		v = as[object](v)["value"]
	}
	if text, ok := v.(string); ok && isDecimal {
		unscaled, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			o.fail(fmt.Errorf("decimal %.40q is not base64", text))
		}
		o.decimal(unscaled, int64(scale), s.Type.Double)
		return true
	}
	if number, ok := v.(json.Number); ok && s.logical.unit != 0 {
		n, err := number.Int64()
		if err != nil {
			o.fail(fmt.Errorf("date or time %.40s is not a 64-bit integer", number))
		}
		o.logicalInteger(n, &s.logical)
		return true
	}
	return false
}
