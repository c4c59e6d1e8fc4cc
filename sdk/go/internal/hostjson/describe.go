//go:build !tinygo

package hostjson

import (
	"encoding"
	"encoding/binary"
	"encoding/json"
	"reflect"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// node is one type of a layout.
type node struct {
	typ                    reflect.Type
	kind, elem, pool, keys int
	fields                 []field
}

// describer translates a Go type into a layout.
type describer struct {
	nodes     []node
	index     map[reflect.Type]int
	pools     []reflect.Type // of their elements
	fallbacks []string       // the types that encoding/json converts, each with the reason
	whole     bool           // encoding/json has to convert the root
}

func describe(root reflect.Type) *describer {
	d := &describer{index: map[reflect.Type]int{}, pools: []reflect.Type{reflect.TypeFor[byte](), reflect.TypeFor[patch]()}}
	d.add(root)
	d.whole = d.whole || d.nodes[0].kind == abi.ValueOpaque
	return d
}

// add returns the index of a type's node.
func (d *describer) add(t reflect.Type) int {
	if i, ok := d.index[t]; ok {
		return i
	}
	i := len(d.nodes)
	d.index[t], d.nodes = i, append(d.nodes, node{kind: abi.ValueStruct}) // a placeholder for recursive types
	n := node{typ: t}
	if reason := d.classify(&n); reason != "" {
		n = node{typ: t, kind: abi.ValueOpaque}
		d.fallbacks = append(d.fallbacks, t.String()+" "+reason)
	}
	d.nodes[i] = n
	return i
}

// classify fills in n, or returns why the host cannot convert its type.
func (d *describer) classify(n *node) (reason string) {
	switch t, k := n.typ, n.typ.Kind(); {
	case t == reflect.TypeFor[time.Time]() && knownTimeLayout():
		n.kind = abi.ValueTime
	case k == reflect.Pointer && t.Name() != "":
		d.whole = true // which methods encoding/json calls depends on where the value is
		return "is a named pointer type"
	case custom(t):
		d.whole = d.whole || t.Name() == "" // likewise
		return "has its own marshaler"
	case k == reflect.Bool:
		n.kind = abi.ValueBool
	case k >= reflect.Int && k <= reflect.Int64:
		n.kind = abi.ValueInt
	case k >= reflect.Uint && k <= reflect.Uintptr:
		n.kind = abi.ValueUint
	case k == reflect.Float32 || k == reflect.Float64:
		n.kind = abi.ValueFloat
	case k == reflect.String:
		n.kind = abi.ValueString
	case k == reflect.Slice && t.Elem().Kind() == reflect.Uint8 && !custom(t.Elem()):
		n.kind = abi.ValueBytes
	case k == reflect.Slice || k == reflect.Array || k == reflect.Pointer || k == reflect.Map:
		return d.container(n)
	case k == reflect.Struct:
		n.kind = abi.ValueStruct
		n.fields, reason = fieldsOf(t)
		for i := range n.fields {
			n.fields[i].node = d.add(n.fields[i].typ)
		}
	default:
		return "has no fixed layout"
	}
	return reason
}

func (d *describer) container(n *node) (reason string) {
	t := n.typ
	if t.Elem().Size() == 0 {
		return "has elements of size 0"
	}
	if n.elem = d.add(t.Elem()); d.nodes[n.elem].kind == abi.ValueOpaque {
		return "" // opaque as well, which is faster than a patch for each element
	}
	switch t.Kind() {
	case reflect.Array:
		n.kind = abi.ValueArray
		return ""
	case reflect.Slice:
		n.kind = abi.ValueSlice
	case reflect.Pointer:
		n.kind = abi.ValuePointer
	case reflect.Map:
		if k := t.Key().Kind(); custom(t.Key()) || k != reflect.String && (k < reflect.Int || k > reflect.Uintptr) {
			return "has keys that are not plain strings or integers"
		}
		n.kind, n.keys, d.pools = abi.ValueMap, len(d.pools), append(d.pools, reflect.TypeFor[string]())
	}
	n.pool, d.pools = len(d.pools), append(d.pools, t.Elem())
	return ""
}

// custom reports whether a type has JSON rules of its own.
func custom(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		return false
	}
	switch reflect.Zero(reflect.PointerTo(t)).Interface().(type) {
	case json.Marshaler, json.Unmarshaler, encoding.TextMarshaler, encoding.TextUnmarshaler, *json.Number:
		return true
	}
	return false
}

// contains reports whether a value of node from can contain one of node target.
func (d *describer) contains(from, target int, visited []bool) bool {
	if from == target || visited[from] {
		return from == target
	}
	visited[from] = true
	n := &d.nodes[from]
	for i := range n.fields {
		if d.contains(n.fields[i].node, target, visited) {
			return true
		}
	}
	return (n.pool != 0 || n.kind == abi.ValueArray) && d.contains(n.elem, target, visited)
}

// encode returns the types in the form that the host reads.
func (d *describer) encode() (b []byte) {
	put := func(numbers ...int) {
		for _, n := range numbers {
			b = binary.AppendUvarint(b, uint64(n))
		}
	}
	for i, n := range d.nodes {
		count := len(n.fields)
		if n.kind == abi.ValueArray {
			count = n.typ.Len()
		} else if (n.kind == abi.ValueSlice || n.kind == abi.ValueMap) && d.contains(n.elem, i, make([]bool, len(d.nodes))) {
			count = 1
		}
		put(n.kind, int(n.typ.Size()), n.elem, n.pool, n.keys, count)
		for _, f := range n.fields {
			put(f.node, f.offset, f.flags, f.offset+f.omitAt, f.omitSize, len(f.name))
			b = append(b, f.name...)
		}
	}
	return b
}
