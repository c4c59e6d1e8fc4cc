//go:build !tinygo

package hostjson

import (
	"encoding/binary"
	"encoding/json"
	"reflect"
	"slices"
	"time"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/go/internal/exactjson"
)

// node is one type of a layout.
type node struct {
	typ                    reflect.Type
	kind, elem, pool, keys int
	fields                 []field
	flags                  int
	extra                  []int    // for the extension: the types of a ValueAny, or the details of a ValueGoMap
	methods                *methods // nil if there are none
	keyMethods             *methods
}

// patched reports whether values of the type usually cause a patch.
func (n *node) patched() bool {
	return n.kind == abi.ValueOpaque || n.kind == abi.ValueMap || n.flags&^abi.TypePointerShaped != 0 ||
		slices.ContainsFunc(n.fields, func(f field) bool { return f.flags&abi.FieldAskZero != 0 })
}

// extended reports whether the type needs abi.FormatGoJSON.
func (n *node) extended() bool {
	return n.patched() || n.kind >= abi.ValueMap || n.kind == abi.ValueSlice && n.typ.Elem().Size() == 0 ||
		slices.ContainsFunc(n.fields, func(f field) bool {
			return f.via != nil || f.zeroMask != nil || f.flags&abi.FieldQuoted != 0 && f.typ.Kind() == reflect.Pointer
		})
}

// slow reports whether only encoding/json can convert the type.
func (n *node) slow() bool {
	return n.kind == abi.ValueOpaque && n.methods == nil && (n.typ.Kind() != reflect.Interface || n.typ.NumMethod() == 0)
}

// describer translates a Go type into a layout.
type describer struct {
	nodes     []node
	index     map[reflect.Type]int
	pools     []reflect.Type // of their elements
	fallbacks []string       // the types that encoding/json converts, each with the reason
	mapPools  []int          // of headers, directories and tables, which all Go maps share
	whole     bool           // encoding/json has to convert the root
	typedOnly bool           // any and json.RawMessage are opaque
}

func describe(root reflect.Type) *describer { return new(describer).describe(root) }

func (d *describer) describe(root reflect.Type) *describer {
	d.index, d.pools = map[reflect.Type]int{}, []reflect.Type{reflect.TypeFor[byte](), reflect.TypeFor[patch]()}
	d.add(root)
	d.whole = d.whole || d.nodes[0].slow() || d.nodes[0].kind == abi.ValueOpaque && root.Kind() == reflect.Interface
	return d
}

// unchecked reports whether a value can change in a part that the host does not see.
func (d *describer) unchecked() bool {
	return d.typedOnly || slices.ContainsFunc(d.nodes, func(n node) bool { return n.slow() || exactjson.OmitsFields(n.typ) })
}

// add returns the index of a type's node.
func (d *describer) add(t reflect.Type) int {
	if i, ok := d.index[t]; ok {
		return i
	}
	i := len(d.nodes)
	d.index[t], d.nodes = i, append(d.nodes, node{kind: abi.ValueStruct}) // a placeholder for recursive types
	n := node{typ: t, methods: methodsOf(t)}
	if reason := d.classify(&n); reason != "" {
		n.kind, n.fields = abi.ValueOpaque, nil
		d.fallbacks = append(d.fallbacks, t.String()+" "+reason)
	}
	if pointerShaped(t) {
		n.flags |= abi.TypePointerShaped
	}
	d.nodes[i] = n
	return i
}

// classify fills in n, or returns why the host cannot convert its type.
func (d *describer) classify(n *node) (reason string) {
	switch t := n.typ; {
	case t == reflect.TypeFor[time.Time]() && knownTimeLayout():
		n.kind = abi.ValueTime
	case t == reflect.TypeFor[json.RawMessage]() && !d.typedOnly:
		n.kind = abi.ValueRaw
	case t == reflect.TypeFor[json.Number]():
		n.kind = abi.ValueNumber
	case t.Kind() == reflect.Pointer && t.Name() != "":
		d.whole = true // which methods encoding/json calls depends on where the value is
		return "is a named pointer type"
	case n.methods != nil && t.Name() == "":
		d.whole = true // likewise
		return "has no name and embeds a marshaler"
	case n.methods != nil && n.methods.streams:
		n.methods = nil
		return "has MarshalJSONTo or UnmarshalJSONFrom"
	default:
		n.flags = n.methods.flags()
		if n.flags&abi.TypeMarshal == 0 || n.flags&(abi.TypeUnmarshalJSON|abi.TypeUnmarshalText) == 0 {
			return d.classifyKind(n)
		}
	}
	return ""
}

// classifyKind is classify for the directions in which a type has no method.
func (d *describer) classifyKind(n *node) (reason string) {
	switch t, k := n.typ, n.typ.Kind(); {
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
	case k == reflect.Slice && t.Elem().Kind() == reflect.Uint8 && methodsOf(t.Elem()).flags()&(abi.TypeMarshal|abi.TypeMarshalPointer) == 0:
		if methodsOf(t.Elem()) != nil {
			return "has bytes with methods that the host cannot call"
		}
		n.kind = abi.ValueBytes
	case k == reflect.Slice || k == reflect.Array || k == reflect.Pointer || k == reflect.Map:
		return d.container(n)
	case k == reflect.Struct:
		n.kind = abi.ValueStruct
		n.fields, reason = fieldsOf(t)
		for i := range n.fields {
			f := &n.fields[i]
			f.node = d.add(f.typ)
			for j := range f.via {
				f.via[j].node = d.add(f.via[j].typ)
			}
		}
	case k == reflect.Interface && t.NumMethod() == 0 && !d.typedOnly:
		n.kind = abi.ValueAny
		for _, word := range []any{(*bool)(nil), (*float64)(nil), (*string)(nil), (*[]any)(nil), map[string]any(nil)} {
			n.extra = append(n.extra, d.add(reflect.TypeOf(word)))
		}
	case k == reflect.Interface: // a patch passes its dynamic value to the host
	default:
		return "has no JSON form"
	}
	return reason
}

func (d *describer) container(n *node) (reason string) {
	t, elem := n.typ, n.typ.Elem()
	if elem.Size() == 0 && (t.Kind() == reflect.Pointer || elem.Kind() != reflect.Struct || elem.NumField() > 0 || methodsOf(elem) != nil) {
		return "has elements of size 0"
	}
	n.elem = d.add(elem)
	if t.Kind() != reflect.Array {
		n.pool = d.addPool(elem) // an embedded pointer needs it even if its type is opaque
	}
	switch {
	case d.nodes[n.elem].slow(): // opaque as well, which is faster than a patch for each element
	case t.Kind() == reflect.Array:
		n.kind = abi.ValueArray
	case t.Kind() == reflect.Slice:
		n.kind = abi.ValueSlice
	case t.Kind() == reflect.Pointer:
		n.kind = abi.ValuePointer
	default:
		return d.classifyMap(n)
	}
	return ""
}

func (d *describer) addPool(element reflect.Type) int {
	d.pools = append(d.pools, element)
	return len(d.pools) - 1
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
	if n.kind == abi.ValueAny {
		return slices.ContainsFunc(n.extra, func(word int) bool { return d.contains(word, target, visited) })
	}
	return (n.pool != 0 || n.kind == abi.ValueArray) && d.contains(n.elem, target, visited)
}

// encode returns the types in the form that the host reads.
func (d *describer) encode() (b []byte) {
	for i, n := range d.nodes {
		count := len(n.fields)
		if n.kind == abi.ValueArray {
			count = n.typ.Len()
		} else if (n.kind == abi.ValueSlice || n.kind == abi.ValueMap) && d.contains(n.elem, i, make([]bool, len(d.nodes))) {
			count = 1
		}
		b = put(b, n.kind, int(n.typ.Size()), n.elem, n.pool, n.keys, count)
		for _, f := range n.fields {
			b = put(b, f.node, f.offset, f.flags, f.offset+f.omitAt, f.omitSize, len(f.name))
			b = append(b, f.name...)
		}
	}
	return b
}

// extend appends the extension, which hosts that know only abi.FormatJSON ignore.
func (d *describer) extend(b []byte, flags int) []byte {
	if jsonV2 {
		flags |= abi.LayoutPlainReplacement
	}
	b = put(b, flags, int(runtimeAddress()))
	for i := range d.nodes {
		n := &d.nodes[i]
		b = put(put(b, n.flags, int(uintptr(descriptorOf(n.typ)))), n.extra...)
		for _, f := range n.fields {
			b = put(append(put(b, len(f.zeroMask)), f.zeroMask...), len(f.via))
			for _, step := range f.via {
				b = put(b, step.offset, step.node)
			}
		}
	}
	return b
}

func put(b []byte, numbers ...int) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}
