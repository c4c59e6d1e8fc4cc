package statequery

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
)

// AgeMillis returns the time since a commit, in milliseconds.
func AgeMillis(committed time.Time) float64 {
	return float64(time.Since(committed).Microseconds()) / 1000
}

// Value returns the API form of a stored state.
func Value(spec functions.StateSpec, present bool, stored []byte) StateValue {
	if spec.Windows != nil {
		return windowValue(spec, stored)
	}
	v := StateValue{Name: spec.Name, Type: spec.Type, Present: present}
	if present {
		v.Value, v.Stored = readable(spec.Type, stored), stored
	}
	return v
}

// readable decodes a stored value for display. Encode is its inverse.
func readable(kind string, b []byte) any {
	if _, value, mapped := functions.MapType(kind); mapped {
		return readableMap(kind, value, b)
	}
	switch {
	case (kind == "int64" || functions.Aggregated(kind)) && len(b) == 8:
		return int64(binary.LittleEndian.Uint64(b))
	case kind == functions.RemoteStateType:
		return readableRemote(b)
	case kind == "string":
		return string(b)
	case kind == "json" && json.Valid(b):
		return json.RawMessage(b)
	}
	return b
}

// Encode converts a value to its stored form. It rejects values that the function could not decode.
func Encode(kind string, form ValueForm, value []byte) ([]byte, error) {
	if functions.Aggregated(kind) {
		kind = "int64"
	}
	if form == FormStored {
		if kind == "int64" && len(value) != 8 {
			return nil, fmt.Errorf("got %d bytes, want 8 (a little-endian int64)", len(value))
		}
		if kind == "json" && !json.Valid(value) {
			return nil, fmt.Errorf("invalid JSON")
		}
		return value, nil
	}
	if form == FormJSON && kind != "int64" && kind != "json" {
		var text string
		if err := json.Unmarshal(value, &text); err != nil {
			return nil, fmt.Errorf("want a JSON string: %w", err)
		}
		value = []byte(text)
	}
	switch kind {
	case "int64":
		n, err := strconv.ParseInt(string(bytes.TrimSpace(value)), 10, 64)
		if err != nil {
			return nil, fmt.Errorf("want a 64-bit integer: %w", err)
		}
		return binary.LittleEndian.AppendUint64(nil, uint64(n)), nil
	case "string":
		return value, nil
	case "json":
		if !json.Valid(value) {
			return nil, fmt.Errorf("invalid JSON")
		}
		return value, nil
	}
	stored, err := base64.StdEncoding.AppendDecode(nil, bytes.TrimSpace(value))
	if err != nil {
		return nil, fmt.Errorf("want base64: %w", err)
	}
	return stored, nil
}

func keyView(key string) KeyView { return KeyView{Key: key, Bytes: BinaryKey(key)} }

// BinaryKey returns the bytes of a key that a JSON string cannot hold, and nil for valid UTF-8.
func BinaryKey(key string) []byte {
	if utf8.ValidString(key) {
		return nil
	}
	return []byte(key)
}
