package statefun

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// Primitive reports whether a type is one of StateFun's own.
func Primitive(typeName string) bool {
	_, ok := primitives[typeName]
	return ok
}

// ParsePrimitive reverses MessageText for a primitive type.
func ParsePrimitive(typeName, text string) ([]byte, error) {
	b := protowire.AppendTag(nil, 1, primitives[typeName])
	switch typeName {
	case "io.statefun.types/bool":
		v, err := strconv.ParseBool(text)
		return protowire.AppendVarint(b, protowire.EncodeBool(v)), err
	case "io.statefun.types/int":
		v, err := strconv.ParseInt(text, 10, 32)
		return protowire.AppendFixed32(b, uint32(v)), err
	case "io.statefun.types/long":
		v, err := strconv.ParseInt(text, 10, 64)
		return protowire.AppendFixed64(b, uint64(v)), err
	case "io.statefun.types/float":
		v, err := strconv.ParseFloat(text, 32)
		return protowire.AppendFixed32(b, math.Float32bits(float32(v))), err
	case "io.statefun.types/double":
		v, err := strconv.ParseFloat(text, 64)
		return protowire.AppendFixed64(b, math.Float64bits(v)), err
	}
	return protowire.AppendString(b, text), nil
}

// Parse reverses Readable for a new value of v. If quoted is set, strings are in JSON's form. A
// custom type takes JSON, unless v has a value that Readable returns as bytes.
func (v *Value) Parse(text []byte, quoted bool) ([]byte, error) {
	_, binary := v.Readable().([]byte)
	primitive := Primitive(string(v.Type))
	if !primitive && (!binary || v.Bytes == nil) {
		if !json.Valid(text) || !utf8.Valid(text) {
			return nil, errors.New("invalid JSON")
		}
		return text, nil
	}
	s, isString := string(text), string(v.Type) == stringType
	if quoted && (isString || !primitive) {
		if json.Unmarshal(text, &s) != nil || !bytes.Contains(text, []byte(`"`)) {
			return nil, errors.New("want a JSON string")
		}
	}
	switch {
	case !utf8.ValidString(s):
		return nil, errors.New("invalid UTF-8")
	case isString:
		return ParsePrimitive(stringType, s)
	case primitive:
		return ParsePrimitive(string(v.Type), strings.TrimSpace(s))
	}
	return base64.StdEncoding.DecodeString(s)
}
