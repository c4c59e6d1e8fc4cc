package statefun

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

const stringType = "io.statefun.types/string"

// primitives has the wire type in the Protobuf wrapper of each of StateFun's primitive types.
var primitives = map[string]protowire.Type{
	"io.statefun.types/bool": protowire.VarintType, stringType: protowire.BytesType,
	"io.statefun.types/int": protowire.Fixed32Type, "io.statefun.types/long": protowire.Fixed64Type,
	"io.statefun.types/float": protowire.Fixed32Type, "io.statefun.types/double": protowire.Fixed64Type,
}

// MessageText unwraps a message of a primitive type. It returns other or malformed messages unchanged.
func MessageText(typeName, value []byte) []byte {
	if !Primitive(string(typeName)) || Malformed(typeName, value) {
		return value
	}
	v := Value{Type: typeName, Bytes: value}
	return fmt.Append(nil, v.Readable())
}

// Malformed reports whether a value has a primitive type, but not its encoding.
func Malformed(typeName, value []byte) bool {
	want, primitive := primitives[string(typeName)]
	field, kind, n := protowire.ConsumeField(value)
	return primitive && len(value) > 0 && (field != 1 || kind != want || n != len(value))
}
