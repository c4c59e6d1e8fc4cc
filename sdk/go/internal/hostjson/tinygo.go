//go:build tinygo

package hostjson

import (
	"encoding/json"
	"slices"
)

// Codec is empty, because TinyGo lays values out differently from what the host expects.
type Codec struct{}

// Available reports whether there is a host to convert values.
func Available() bool { return false }

// For returns the Codec of T.
func For[T any]() (codec *Codec, fallbacks []string) { return nil, nil }

// Unmarshal is json.Unmarshal.
func Unmarshal[T any](_ *Codec, text []byte, v *T) error {
	return json.Unmarshal(slices.Clone(text), v)
}

// AppendTyped appends json.Marshal(*v) to b.
func AppendTyped[T any](_ *Codec, b []byte, v *T) ([]byte, error) { return Append(b, *v) }

// Append appends json.Marshal(v) to b.
func Append(b []byte, v any) ([]byte, error) {
	text, err := json.Marshal(v)
	return append(b, text...), err
}
