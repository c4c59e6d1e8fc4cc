//go:build !tinygo

package hostjson

import (
	"encoding/json"
	"reflect"
	"strconv"
	"unsafe"

	"github.com/weir-run/weir/sdk/abi"
)

// maxMapDepth stops at a cycle through maps, which encoding/json then reports.
const maxMapDepth = 16

// patch is a part of a value that the host leaves to the guest.
type patch struct {
	node, addressable uint32
	at                unsafe.Pointer
	// In decoding: the text and its length, or the keys and values of a map and their number.
	// In encoding, only n is set: the place of the part in the text.
	entries
}

type entries struct {
	data, values unsafe.Pointer
	n            int
}

// lastPatches returns the patches of the last call to the host.
func (c *Codec) lastPatches() []patch {
	p, base := &c.pools[abi.PoolPatches], c.chunks[abi.PoolPatches].base
	return unsafe.Slice((*patch)(unsafe.Add(base, p.next-p.need-uint64(uintptr(base)))), p.need/abi.PatchSize)
}

// completeValue applies the patches of a decoded value. Inner values come before outer ones.
func (c *Codec) completeValue() (ok bool) {
	patches := c.lastPatches()
	ok = true
	for i := 0; i < len(patches) && ok; i++ {
		p := &patches[i]
		n := &c.nodes[p.node]
		if n.kind == abi.ValueMap {
			ok = buildMap(n.typ, p)
			continue
		}
		target, text := reflect.NewAt(n.typ, p.at).Interface(), unsafe.Slice((*byte)(p.data), p.n)
		if u, is := target.(json.Unmarshaler); is {
			ok = u.UnmarshalJSON(text) == nil
		} else {
			ok = json.Unmarshal(text, target) == nil
		}
	}
	clear(patches) // or the pool would keep the value alive
	return ok
}

// completeText appends text to b, with the patches of an encoded value inserted.
func (c *Codec) completeText(b, text []byte, depth int) (_ []byte, ok bool) {
	patches, done := c.lastPatches(), 0
	ok = depth < maxMapDepth
	for i := 0; i < len(patches) && ok; i++ {
		p := &patches[i]
		n := &c.nodes[p.node]
		b, done = append(b, text[done:p.n]...), p.n
		if n.kind == abi.ValueMap {
			b, ok = c.encode(b, int32(p.node)+1, unsafe.Pointer(c.listMap(n, p.at)), depth+1)
			continue
		}
		v := reflect.NewAt(n.typ, p.at)
		if p.addressable == 0 && n.typ.Kind() != reflect.Interface {
			v = v.Elem()
		}
		part, err := json.Marshal(v.Interface())
		b, ok = append(b, part...), err == nil
	}
	clear(patches)
	return append(b, text[done:]...), ok
}

// buildMap makes the map of a patch. The most common types avoid reflection.
func buildMap(t reflect.Type, p *patch) bool {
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
		if parseKey(key, text) != nil {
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

func parseKey(key reflect.Value, text string) error {
	switch {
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

// listMap copies the keys and values of a map into arrays that the host can read.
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
	keys, values := make([]string, m.Len()), reflect.MakeSlice(c.chunks[n.pool].slice, m.Len(), m.Len())
	for i, it := 0, m.MapRange(); it.Next(); i++ {
		values.Index(i).SetIterValue(it)
		switch key.SetIterKey(it); {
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
