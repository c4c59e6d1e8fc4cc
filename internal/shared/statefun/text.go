package statefun

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// primitives has the wire type in the Protobuf wrapper of each of StateFun's primitive types.
var primitives = map[string]protowire.Type{
	"io.statefun.types/bool": protowire.VarintType, "io.statefun.types/string": protowire.BytesType,
	"io.statefun.types/int": protowire.Fixed32Type, "io.statefun.types/long": protowire.Fixed64Type,
	"io.statefun.types/float": protowire.Fixed32Type, "io.statefun.types/double": protowire.Fixed64Type,
}

// MessageText unwraps a message of a primitive type. It returns other or malformed messages unchanged.
func MessageText(typeName, value []byte) []byte {
	v := Value{Type: typeName, Bytes: value}
	want, primitive := primitives[string(v.Type)]
	if !primitive {
		return value
	}
	if field, kind, n := protowire.ConsumeField(value); len(value) > 0 && (field != 1 || kind != want || n != len(value)) {
		return value
	}
	return fmt.Append(nil, v.Readable())
}
