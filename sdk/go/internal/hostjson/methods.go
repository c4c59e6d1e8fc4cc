//go:build !tinygo

package hostjson

import (
	"encoding"
	"encoding/json"
	"reflect"
	"unsafe"

	"github.com/weir-run/weir/sdk/abi"
)

// methods are the marshalers of a type. Each interface holds a nil pointer, which bind replaces, so
// a call needs no reflection. A nil *methods has none.
type methods struct {
	fromJSON             json.Unmarshaler
	fromText             encoding.TextUnmarshaler
	toJSON               json.Marshaler
	toText               encoding.TextMarshaler
	valueJSON, valueText bool // the marshaler has a value receiver
}

func methodsOf(t reflect.Type) *methods {
	if t.Kind() == reflect.Pointer || t.Kind() != reflect.Struct && t.PkgPath() == "" {
		return nil
	}
	var m methods
	pointer := reflect.Zero(reflect.PointerTo(t)).Interface()
	m.fromJSON, _ = pointer.(json.Unmarshaler)
	m.fromText, _ = pointer.(encoding.TextUnmarshaler)
	m.toJSON, _ = pointer.(json.Marshaler)
	m.toText, _ = pointer.(encoding.TextMarshaler)
	if m == (methods{}) {
		return nil
	}
	m.valueJSON, m.valueText = t.Implements(reflect.TypeFor[json.Marshaler]()), t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
	return &m
}

func marshals(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// flags returns the flags of the type in a layout.
func (m *methods) flags() (flags int) {
	switch {
	case m == nil:
		return 0
	case m.fromJSON != nil:
		flags = abi.TypeUnmarshalJSON
	case m.fromText != nil:
		flags = abi.TypeUnmarshalText
	}
	switch {
	case m.valueJSON || m.valueText:
		flags |= abi.TypeMarshal
	case m.toJSON != nil || m.toText != nil:
		flags |= abi.TypeMarshalPointer
	}
	return flags
}

func (m *methods) unmarshals() bool { return m != nil && (m.fromJSON != nil || m.fromText != nil) }

func (m *methods) unmarshal(p unsafe.Pointer, text []byte) error {
	if m.fromJSON != nil {
		return bind(m.fromJSON, p).UnmarshalJSON(text)
	}
	return bind(m.fromText, p).UnmarshalText(text)
}

// marshal calls the method that encoding/json would. The form is abi.PartVerbatim if there is none.
func (m *methods) marshal(p unsafe.Pointer, addressable bool) (part []byte, form uint32, err error) {
	switch {
	case m == nil:
	case m.valueJSON || addressable && m.toJSON != nil:
		part, err = bind(m.toJSON, p).MarshalJSON()
		return part, abi.PartJSON, err
	case m.valueText || addressable && m.toText != nil:
		part, err = bind(m.toText, p).MarshalText()
		return part, abi.PartText, err
	}
	return nil, abi.PartVerbatim, nil
}
