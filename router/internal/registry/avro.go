package registry

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/avro"
)

// avroCodec uses plain JSON instead of Avro's JSON encoding, whose wrapped unions and binary
// decimals fit neither a function's types nor an expression.
type avroCodec struct {
	schema *avro.Schema
	root   *avro.SchemaNode
	named  map[string]*avro.SchemaNode // records and fixed types, by short and by full name
}

func newAvro(text string, dependencies []dependency) (*avroCodec, error) {
	var cache avro.SchemaCache
	c := &avroCodec{named: map[string]*avro.SchemaNode{}}
	for _, d := range append(dependencies, dependency{text: text}) {
		schema, err := cache.Parse(d.text)
		if err != nil {
			return nil, err
		}
		c.schema, c.root = schema, schema.Root()
		c.index(c.root)
	}
	return c, nil
}

func (c *avroCodec) index(n *avro.SchemaNode) {
	if n == nil {
		return
	}
	if n.Type == "record" || n.Type == "fixed" {
		short := n.Name[strings.LastIndexByte(n.Name, '.')+1:]
		c.named[short], c.named[n.Name], c.named[n.Namespace+"."+short] = n, n, n
	}
	for i := range n.Fields {
		c.index(&n.Fields[i].Type)
	}
	for i := range n.Branches {
		c.index(&n.Branches[i])
	}
	c.index(n.Items)
	c.index(n.Values)
}

func (c *avroCodec) toJSON(payload []byte) ([]byte, error) {
	var v any
	rest, err := c.schema.Decode(payload, &v)
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%d bytes follow the value", len(rest))
	}
	return marshal(v)
}

// marshal encodes a decoded Avro or Protobuf value.
func marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(plain(v))
	return bytes.TrimSpace(b.Bytes()), err
}

const timeOfDay = "15:04:05.999999"

// plain replaces the values that encoding/json rejects or writes in an unhelpful form.
func plain(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for name, member := range v {
			v[name] = plain(member)
		}
	case []any:
		for i, element := range v {
			v[i] = plain(element)
		}
	case *big.Rat:
		digits, _ := v.FloatPrec()
		return json.Number(v.FloatString(digits))
	case time.Time:
		return v.Format(time.RFC3339Nano)
	case time.Duration:
		return time.Time{}.Add(v).Format(timeOfDay)
	case [16]byte:
		return fmt.Sprintf("%x-%x-%x-%x-%x", v[:4], v[4:6], v[6:8], v[8:10], v[10:])
	case float32:
		if name, special := plain(float64(v)).(string); special {
			return name
		}
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return strings.NewReplacer("+", "", "Inf", "Infinity").Replace(fmt.Sprint(v))
		}
	}
	return v
}

func (c *avroCodec) appendFromJSON(b, value []byte) ([]byte, error) {
	decoder := json.NewDecoder(bytes.NewReader(value))
	decoder.UseNumber()
	var v any
	if err := decoder.Decode(&v); err != nil {
		return nil, err
	}
	if len(bytes.TrimSpace(value[decoder.InputOffset():])) > 0 {
		return nil, errors.New("text follows the JSON value")
	}
	v, err := c.native(c.root, v)
	if err != nil {
		return nil, err
	}
	return c.schema.AppendEncode(b, v)
}

// native reverses plain, and rejects fields that the encoder would silently drop. It does not
// modify v, because a union tries its branches in turn.
func (c *avroCodec) native(n *avro.SchemaNode, v any) (result any, err error) {
	if definition := c.named[n.Type]; definition != nil {
		n = definition
	}
	if len(n.Branches) > 0 && v != nil {
		return c.nativeUnion(n, v)
	}
	switch v := v.(type) {
	case nil: // Go writes empty slices and maps as null
		return map[string]any{"array": []any{}, "map": map[string]any{}, "bytes": []byte{}}[n.Type+n.LogicalType], nil
	case map[string]any:
		return c.nativeObject(n, v)
	case []any:
		if n.Items == nil {
			return nil, fmt.Errorf("got an array, want %s", n.Type)
		}
		elements := make([]any, len(v))
		for i := 0; i < len(v) && err == nil; i++ {
			elements[i], err = c.native(n.Items, v[i])
		}
		return elements, err
	case string:
		switch {
		case n.LogicalType == "" && (n.Type == "bytes" || n.Type == "fixed"):
			return base64.StdEncoding.DecodeString(v)
		case strings.HasPrefix(n.LogicalType, "time-"):
			return time.Parse(timeOfDay, v)
		case n.Type == "float" || n.Type == "double":
			return strconv.ParseFloat(v, 64)
		}
	}
	return v, nil
}

func (c *avroCodec) nativeUnion(n *avro.SchemaNode, v any) (result any, err error) {
	if _, ok := v.(string); ok && slices.ContainsFunc(n.Branches, func(b avro.SchemaNode) bool { return b.Type == "string" }) {
		return v, nil
	}
	for i := range n.Branches {
		if branch := &n.Branches[i]; branch.Type != "null" {
			if result, err = c.native(branch, v); err == nil {
				if _, object := result.(map[string]any); object { // name the branch, or an earlier record may match
					result = map[string]any{c.fullName(branch): result}
				}
				return result, nil
			}
		}
	}
	return v, err
}

func (c *avroCodec) fullName(n *avro.SchemaNode) string {
	switch n = cmp.Or(c.named[n.Type], n); {
	case n.Type != "record":
		return n.Type
	case n.Namespace == "" || strings.Contains(n.Name, "."):
		return n.Name
	}
	return n.Namespace + "." + n.Name
}

func (c *avroCodec) nativeObject(n *avro.SchemaNode, object map[string]any) (_ any, err error) {
	if n.Type != "record" && n.Type != "map" {
		return nil, fmt.Errorf("got an object, want %s", n.Type)
	}
	members := make(map[string]any, len(object))
	for name, member := range object {
		of := n.Values
		for i := 0; i < len(n.Fields) && of == nil; i++ {
			if n.Fields[i].Name == name {
				of = &n.Fields[i].Type
			}
		}
		if of == nil {
			return nil, fmt.Errorf("record %s has no field %.80q", n.Name, name)
		}
		if members[name], err = c.native(of, member); err != nil {
			return nil, fmt.Errorf("field %.80q: %w", name, err)
		}
	}
	return members, nil
}
