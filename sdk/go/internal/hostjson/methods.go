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
	fromJSON   json.Unmarshaler
	fromText   encoding.TextUnmarshaler
	toJSON     json.Marshaler
	toText     encoding.TextMarshaler
	appendText encoding.TextAppender
	// These report whether the marshaler has a value receiver. valueText covers both text methods.
	valueJSON, valueText, valueAppend bool
	streams                           bool // only encoding/json can convert the type, except as a map key
}

func methodsOf(t reflect.Type) *methods {
	if t.Kind() == reflect.Pointer || t.Kind() != reflect.Struct && t.PkgPath() == "" || t == reflect.TypeFor[json.Number]() {
		return nil
	}
	var m methods
	pointer := reflect.Zero(reflect.PointerTo(t)).Interface()
	m.fromJSON, _ = pointer.(json.Unmarshaler)
	m.fromText, _ = pointer.(encoding.TextUnmarshaler)
	m.toJSON, _ = pointer.(json.Marshaler)
	m.toText, _ = pointer.(encoding.TextMarshaler)
	if jsonV2 {
		m.appendText, _ = pointer.(encoding.TextAppender)
		m.valueAppend, m.streams = m.appendText != nil && appends(t), streams(reflect.PointerTo(t))
	}
	if m == (methods{}) {
		return nil
	}
	m.valueJSON = t.Implements(reflect.TypeFor[json.Marshaler]())
	m.valueText = m.valueAppend || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
	return &m
}

func marshals(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) ||
		appends(t) || streams(t)
}

func appends(t reflect.Type) bool {
	return jsonV2 && t.Implements(reflect.TypeFor[encoding.TextAppender]())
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
	case m.toJSON != nil || m.toText != nil || m.appendText != nil:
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
	case m.valueText || addressable && (m.toText != nil || m.appendText != nil):
		part, err = m.text(p, addressable)
		return part, abi.PartText, err
	}
	return nil, abi.PartVerbatim, nil
}

func (m *methods) text(p unsafe.Pointer, addressable bool) ([]byte, error) {
	if jsonV2 && (m.valueAppend || addressable && m.appendText != nil) {
		return bind(m.appendText, p).AppendText(nil)
	}
	return bind(m.toText, p).MarshalText()
}
