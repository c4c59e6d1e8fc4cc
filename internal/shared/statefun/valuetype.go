package statefun

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// BytesType is the type of a message whose sender named none.
const BytesType = "weir/bytes"

// TypeOf returns the value type in a Content-Type of the form application/vnd.NAMESPACE/NAME, as
// StateFun's playground uses it, or "".
func TypeOf(contentType string) string {
	media, _, _ := strings.Cut(contentType, ";")
	if name, ok := strings.CutPrefix(media, "application/vnd."); ok && strings.Contains(name, "/") {
		return strings.TrimSpace(name)
	}
	return ""
}

// Readable returns a value for display as JSON. It decodes StateFun's primitive types and JSON, and
// returns other values as bytes.
func (v *Value) Readable() any {
	// A primitive is field 1 of a wrapper message, which is empty for the zero value.
	payload := v.Bytes[min(1, len(v.Bytes)):]
	fixed32, _ := protowire.ConsumeFixed32(payload)
	fixed64, _ := protowire.ConsumeFixed64(payload)
	switch string(v.Type) {
	case "io.statefun.types/bool":
		return len(payload) > 0 && payload[0] != 0
	case "io.statefun.types/int":
		return int64(int32(fixed32))
	case "io.statefun.types/long":
		return int64(fixed64)
	case "io.statefun.types/float":
		return readableFloat(math.Float32frombits(fixed32))
	case "io.statefun.types/double":
		return readableFloat(math.Float64frombits(fixed64))
	case "io.statefun.types/string":
		text, _ := protowire.ConsumeString(payload)
		return text
	}
	if json.Valid(v.Bytes) {
		return json.RawMessage(v.Bytes)
	}
	return v.Bytes
}

// readableFloat returns text for the numbers that JSON lacks.
func readableFloat[F float32 | float64](f F) any {
	if math.IsNaN(float64(f)) || math.IsInf(float64(f), 0) {
		return fmt.Sprint(f)
	}
	return f
}
