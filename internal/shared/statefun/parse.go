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

// Parse encodes an operator's new value for v. If quoted is set, a string is in JSON's form.
func (v *Value) Parse(text []byte, quoted bool) ([]byte, error) {
	s, typeName := string(text), string(v.Type)
	switch {
	case !utf8.Valid(text):
		return nil, errors.New("invalid UTF-8")
	case !Primitive(typeName):
		return v.parseCustom(text)
	case typeName != stringType:
		s = strings.TrimSpace(s)
	case quoted && (!strings.Contains(s, `"`) || json.Unmarshal(text, &s) != nil):
		return nil, errors.New("want a JSON string")
	}
	return ParsePrimitive(typeName, s)
}

// parseCustom needs a prefix for all but JSON, because only the function knows a type's encoding.
func (v *Value) parseCustom(text []byte) ([]byte, error) {
	if rest, ok := bytes.CutPrefix(text, []byte("text:")); ok {
		return rest, nil
	}
	if rest, ok := bytes.CutPrefix(text, []byte("base64:")); ok {
		return base64.StdEncoding.AppendDecode(nil, rest)
	}
	switch {
	case v.Bytes != nil && !json.Valid(v.Bytes):
		return nil, errors.New("the stored value is not JSON, and is shown as base64; write text:VALUE or base64:VALUE")
	case !json.Valid(text):
		return nil, errors.New("invalid JSON, in which a string needs quotes; if the type is not JSON, write text:VALUE or base64:VALUE")
	}
	return text, nil
}
