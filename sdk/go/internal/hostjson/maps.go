//go:build !tinygo

package hostjson

import (
	"reflect"
	"strconv"
	"unsafe"

	"github.com/weir-run/weir/sdk/abi"
)

// classifyMap chooses between a map that the host builds and reads, and one that the guest does
// because its keys have methods or the runtime is unknown.
func (d *describer) classifyMap(n *node) (reason string) {
	key := n.typ.Key()
	k, m := key.Kind(), methodsOf(key)
	basic := k == reflect.String || k >= reflect.Int && k <= reflect.Uintptr
	parses, formats := m != nil && m.fromText != nil, m != nil && m.valueText
	if jsonV2 && m != nil {
		m.fromJSON = nil // not called for keys
	}
	switch {
	case !basic && !(parses && formats):
		return "has keys that are not strings, integers or text marshalers"
	case m == nil && hostBuildsMaps():
		if k == reflect.String {
			key = reflect.TypeFor[string]() // json.Number is an ordinary key
		}
		if d.mapPools == nil {
			d.mapPools = []int{d.addPool(reflect.TypeFor[mapHeader]()), d.addPool(reflect.TypeFor[*mapTable]()), d.addPool(reflect.TypeFor[mapTable]())}
		}
		group := groupOf(n.typ)
		slot := group.Field(1).Type.Elem()
		n.kind, n.keys = abi.ValueGoMap, d.addPool(group)
		n.extra = append([]int{d.add(key), int(slot.Size()), int(slot.Field(1).Offset)}, d.mapPools...)
	default:
		n.kind, n.keys, n.keyMethods = abi.ValueMap, d.addPool(reflect.TypeFor[string]()), m
		if parses && m.fromJSON != nil {
			n.flags |= abi.TypeQuotedKeys
		}
	}
	return ""
}

// buildMap makes the map of a patch. The most common types avoid reflection.
func buildMap(n *node, p *patch) bool {
	t := n.typ
	switch t {
	case reflect.TypeFor[map[string]string]():
		return buildTyped[string](p)
	case reflect.TypeFor[map[string]int64]():
		return buildTyped[int64](p)
	case reflect.TypeFor[map[string]int]():
		return buildTyped[int](p)
	}
	m, key, elem := reflect.MakeMapWithSize(t, p.n), reflect.New(t.Key()).Elem(), t.Elem()
	for i, text := range unsafe.Slice((*string)(p.data), p.n) {
		if parseKey(key, text, n.keyMethods) != nil {
			return false
		}
		m.SetMapIndex(key, reflect.NewAt(elem, unsafe.Add(p.values, uintptr(i)*elem.Size())).Elem())
	}
	*(*unsafe.Pointer)(p.at) = m.UnsafePointer()
	return true
}

func buildTyped[V any](p *patch) bool {
	m, values := make(map[string]V, p.n), unsafe.Slice((*V)(p.values), p.n)
	for i, key := range unsafe.Slice((*string)(p.data), p.n) {
		m[key] = values[i]
	}
	*(*map[string]V)(p.at) = m
	return true
}

func parseKey(key reflect.Value, text string, m *methods) error {
	switch {
	case m != nil && m.fromText != nil:
		key.SetZero()
		return m.unmarshal(key.Addr().UnsafePointer(), unsafe.Slice(unsafe.StringData(text), len(text)))
	case key.CanInt():
		n, err := strconv.ParseInt(text, 10, key.Type().Bits())
		key.SetInt(n)
		return err
	case key.CanUint():
		n, err := strconv.ParseUint(text, 10, key.Type().Bits())
		key.SetUint(n)
		return err
	}
	key.SetString(text)
	return nil
}

// listMap copies the keys and values of a map into arrays that the host can read. It returns nil if
// the marshaler of a key fails.
func (c *Codec) listMap(n *node, at unsafe.Pointer) *entries {
	switch n.typ {
	case reflect.TypeFor[map[string]string]():
		return listTyped[string](at)
	case reflect.TypeFor[map[string]int64]():
		return listTyped[int64](at)
	case reflect.TypeFor[map[string]int]():
		return listTyped[int](at)
	}
	m, key := reflect.NewAt(n.typ, at).Elem(), reflect.New(n.typ.Key()).Elem()
	keys, values := make([]string, m.Len()), reflect.MakeSlice(c.chunks[n.pool].sliceType(), m.Len(), m.Len())
	for i, it := 0, m.MapRange(); it.Next(); i++ {
		values.Index(i).SetIterValue(it)
		switch key.SetIterKey(it); {
		case n.keyMethods != nil && n.keyMethods.valueText && key.Kind() != reflect.String:
			text, err := n.keyMethods.text(key.Addr().UnsafePointer(), false)
			if keys[i] = string(text); err != nil {
				return nil
			}
		case key.CanInt():
			keys[i] = strconv.FormatInt(key.Int(), 10)
		case key.CanUint():
			keys[i] = strconv.FormatUint(key.Uint(), 10)
		default:
			keys[i] = key.String()
		}
	}
	return &entries{unsafe.Pointer(unsafe.SliceData(keys)), values.UnsafePointer(), len(keys)}
}

func listTyped[V any](at unsafe.Pointer) *entries {
	m := *(*map[string]V)(at)
	keys, values := make([]string, 0, len(m)), make([]V, 0, len(m))
	for key, value := range m {
		keys, values = append(keys, key), append(values, value)
	}
	return &entries{unsafe.Pointer(unsafe.SliceData(keys)), unsafe.Pointer(unsafe.SliceData(values)), len(keys)}
}
