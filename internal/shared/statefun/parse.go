package statefun

import (
	"math"
	"strconv"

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
