//go:build !tinygo

package hostjson

import (
	"reflect"

	"github.com/weir-run/weir/sdk/abi"
)

// ownMarshals counts the running calls of json.Marshal that were redirected to the host. The host
// reads the whole value before any marshaler runs, and a failure runs marshalers again. These calls
// therefore accept only marshalers whose receiver gives them nothing to change.
var (
	ownMarshals int
	inertTypes  = map[reflect.Type]bool{}
)

// inert reports whether a redirected call may complete a patch of the type.
func (n *node) inert() bool {
	t := n.typ
	switch {
	case n.methods != nil:
	case t.Kind() == reflect.Interface:
		return !marshals(t) // the dynamic value is checked in its turn
	default:
		return n.kind != abi.ValueOpaque && (t.Kind() != reflect.Map || selfContained(t.Key()))
	}
	inert, known := inertTypes[t]
	if !known {
		inert = marshals(t) && selfContained(t)
		inertTypes[t] = inert
	}
	return inert
}

// selfContained reports whether a type refers to nothing but text, times and big numbers.
func selfContained(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Array:
		return selfContained(t.Elem())
	case reflect.Pointer:
		return t.Elem().PkgPath() == "time" || t.Elem().PkgPath() == "math/big"
	case reflect.Struct:
		for i := range t.NumField() {
			if !selfContained(t.Field(i).Type) {
				return false
			}
		}
		return true
	}
	return t.Kind() <= reflect.Complex128 || t.Kind() == reflect.String
}
