//go:build !tinygo

package hostjson

import (
	"reflect"
	"unsafe"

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

// unsettled counts the parts being encoded after which a redirected call may still fall back. No
// marshaler may run inside them, because encoding/json would call it again.
var unsettled int

// lastUncertain returns the index of the last patch that may cause a fallback without an error, or -1.
func (c *Codec) lastUncertain(patches []patch) int {
	i := len(patches) - 1
	for i >= 0 && c.nodes[patches[i].node].certain(patches[i].at) {
		i--
	}
	return i
}

func (n *node) certain(at unsafe.Pointer) bool {
	if n.kind == abi.ValueAny && *(*any)(at) != nil {
		n = &codecOf(reflect.TypeOf(*(*any)(at))).nodes[0]
	}
	return n.inert() && (n.methods != nil || scalar(n.typ) || n.kind == abi.ValueMap && scalar(n.typ.Elem()))
}

func scalar(t reflect.Type) bool {
	return (t.Kind() <= reflect.Float64 || t.Kind() == reflect.String) && methodsOf(t) == nil
}

// premature reports whether a patch of the type would call a marshaler before a possible fallback.
func (n *node) premature() bool {
	if n.keyMethods != nil && n.keyMethods.valueText {
		return unsettled > 0 || !scalar(n.typ.Elem())
	}
	return unsettled > 0 && n.methods != nil && n.kind != abi.ValueTime
}

// appendUnsettled is appendPart for a patch that precedes an uncertain one.
func (c *Codec) appendUnsettled(b []byte, p *patch, depth int) ([]byte, uint32, bool) {
	unsettled++
	defer func() { unsettled-- }()
	return c.appendPart(b, p, depth)
}
