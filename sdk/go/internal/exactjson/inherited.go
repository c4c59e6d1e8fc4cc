package exactjson

import (
	"bytes"
	"encoding/json"
	"reflect"
	"runtime"
	"slices"
)

// Reflection cannot tell an inherited method from a struct's own, so this file judges by behavior.

// providers returns the embedded fields of t that share a kind of method with it, if such a method
// would miss other fields.
func providers(t reflect.Type, has func(reflect.Type) bool, outer ...reflect.Type) (fields []int) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || !has(reflect.PointerTo(t)) || slices.Contains(outer, t) {
		return nil
	}
	for i := range t.NumField() {
		f := t.Field(i)
		provides := f.Anonymous && (has(f.Type) || has(reflect.PointerTo(f.Type)))
		if provides && (t.NumField() > 1 || providers(f.Type, has, append(outer, t)...) != nil) {
			fields = append(fields, i)
		}
	}
	return fields
}

func droppedBeside(embedded reflect.Type, name string) *Change {
	what := "JSON drops the fields beside an embedded " + embedded.String()
	return (&Change{what: what, fix: "give the embedded field a name, so that the struct does not inherit its methods"}).inMember(name)
}

// besideMarshaler finds the data that a struct loses by inheriting the marshaler of an embedded field.
func besideMarshaler(v reflect.Value, info *typeInfo) *Change {
	if info.marshalers == nil || !v.CanInterface() {
		return nil
	}
	t := v.Type()
	whole := reflect.New(t).Elem()
	whole.Set(v)
	text := marshal(whole)
	for _, provider := range info.marshalers {
		embedded := fieldOf(whole, provider)
		if text == nil || !bytes.Equal(text, marshal(embedded)) {
			continue
		}
		for i := range t.NumField() {
			if i != provider && info.hasData(whole, i) && !survives(whole, i, text) {
				return droppedBeside(embedded.Type(), t.Field(i).Name)
			}
		}
		if inner := reflect.Indirect(embedded); inner.IsValid() && inner.Type() != t {
			return besideMarshaler(inner, infoOf(inner.Type()))
		}
	}
	return nil
}

// hasData reports whether the direct field i of a struct holds anything that JSON should keep.
func (info *typeInfo) hasData(v reflect.Value, i int) bool {
	return slices.ContainsFunc(info.fields, func(f field) bool {
		member, err := v.FieldByIndexErr(f.index)
		return f.index[0] == i && err == nil && !member.IsZero()
	})
}

// survives reports whether field i affects the text of v or is restored from it, as the Valid field
// of a nullable type with its own methods is.
func survives(v reflect.Value, i int, text []byte) bool {
	without := reflect.New(v.Type()).Elem()
	without.Set(v)
	if member := fieldOf(without, i); member.CanSet() {
		member.SetZero()
	}
	return !bytes.Equal(text, marshal(without)) || !unmarshal(text, v.Type()).Field(i).IsZero()
}

// besideUnmarshaler finds a member of an object that t ignores because it inherits an unmarshaler.
func besideUnmarshaler(object string, t reflect.Type) *Change {
	info := infoOf(t)
	if info.unmarshalers == nil {
		return nil
	}
	v := unmarshal([]byte(object), t)
	for _, provider := range info.unmarshalers {
		if slices.ContainsFunc(info.fields, func(f field) bool { return f.index[0] != provider && !v.Field(f.index[0]).IsZero() }) {
			continue // the method is not this field's
		}
		embedded := t.Field(provider).Type
		s := scanner{rest: object[1:]}
		for key := s.token(); key != "}"; key = s.token() {
			f, text := info.lookup(unquote(key)), s.skip(s.token())
			if f != nil && f.index[0] != provider && !unmarshal([]byte(text), f.typ).IsZero() {
				return droppedBeside(embedded, unquote(key))
			}
		}
		return besideUnmarshaler(object, embedded)
	}
	return nil
}

// fieldOf returns a field of an addressable struct, usable even if it is unexported.
func fieldOf(v reflect.Value, i int) reflect.Value {
	f := v.Field(i)
	if f.CanSet() || runtime.Compiler == "tinygo" { // which does not implement NewAt
		return f
	}
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Elem()
}

// marshal returns the JSON of an addressable value, or nil.
func marshal(v reflect.Value) []byte {
	if !v.CanInterface() {
		return nil
	}
	defer func() { _ = recover() }()              // a method may not expect a cleared field
	text, _ := json.Marshal(v.Addr().Interface()) // nil after an error
	return text
}

// unmarshal returns as much of a t as text decodes to.
func unmarshal(text []byte, t reflect.Type) (v reflect.Value) {
	v = reflect.New(t).Elem()
	defer func() { _ = recover() }()               // a method may be inherited through a nil pointer
	_ = json.Unmarshal(text, v.Addr().Interface()) // the rest stays zero
	return v
}
