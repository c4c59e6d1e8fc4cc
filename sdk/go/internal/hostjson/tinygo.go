//go:build tinygo

package hostjson

import (
	"encoding/json"
	"slices"
	"unsafe"
)

// Codec is empty, because TinyGo lays values out differently from what the host expects.
type Codec struct{}

// Available reports whether there is a host to convert values.
func Available() bool { return false }

// For returns the Codec of T.
func For[T any]() (codec *Codec, fallbacks []string) { return nil, nil }

// Direct is the fast path, whose methods always fail here.
type Direct struct{}

func (*Codec) Direct() Direct                      { return Direct{} }
func (Direct) Decode([]byte, unsafe.Pointer) bool  { return false }
func (Direct) Encode([]byte, unsafe.Pointer) int32 { return -1 }
func Recent(*any) (Direct, unsafe.Pointer)         { return Direct{}, nil }

// Unmarshal is json.Unmarshal into a new T.
func Unmarshal[T any](_ *Codec, text []byte) (*T, error) {
	p := new(T)
	mark()
	return p, json.Unmarshal(slices.Clone(text), p)
}

// Append appends json.Marshal(v) to b.
func Append(b []byte, v any) ([]byte, error) {
	mark()
	text, err := json.Marshal(v)
	return append(b, text...), err
}

// Marshal is Append.
func Marshal[T any](_ *Codec, b []byte, v T) ([]byte, error) { return Append(b, v) }

// ForState returns c.
func (c *Codec) ForState() *Codec { return c }

// KeepLongNumbers does nothing, because there is no host.
func KeepLongNumbers(bool) (before bool) { return false }

// BeginBatch does nothing, because there are no pools.
func BeginBatch() {}
