//go:build wasip1 && !tinygo && !purego && !go1.28

package hostjson

import (
	"maps"
	"reflect"
	"unsafe"
)

//go:noescape
func onStack(p unsafe.Pointer) bool

// AppendBorrowed is Encode for a caller that usually succeeds with Direct. It hides v from escape
// analysis, so that passing a struct to PutJSON allocates nothing (19% of BenchmarkOrders).
//
// Only the object that the interface points to can be on the stack; what that object refers to
// still escapes. Patches, marshalers and errors may keep pointers, so they get a copy on the heap.
func AppendBorrowed(b []byte, v any, exact bool) ([]byte, error) {
	if never {
		onHeap = *(*unsafe.Pointer)(unpack(&v).data)
	}
	var hidden any
	*(*[2]uintptr)(unsafe.Pointer(&hidden)) = *(*[2]uintptr)(unsafe.Pointer(&v))
	data := &unpack(&hidden).data
	if !onStack(*data) {
		return appendChecked(b, hidden, exact)
	}
	t := reflect.TypeOf(hidden)
	if pointerShaped(t) {
		switch t = unwrap(t); t.Kind() {
		case reflect.Pointer:
			t = t.Elem()
		case reflect.Map:
			*data = cloneMap(t, *data)
			fallthrough
		default: // a function has no content that encoding/json reads
			return appendChecked(b, hidden, exact)
		}
	}
	original, clone := reflect.NewAt(t, *data).Elem(), reflect.New(t)
	clone.Elem().Set(original)
	*data = clone.UnsafePointer()
	b, err := appendChecked(b, hidden, exact)
	original.Set(clone.Elem()) // a marshaler may have changed it
	return b, err
}

// unwrap returns the pointer, map or function inside a pointer-shaped struct or array.
func unwrap(t reflect.Type) reflect.Type {
	switch t.Kind() {
	case reflect.Array:
		return unwrap(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			if field := t.Field(i).Type; field.Size() > 0 {
				return unwrap(field)
			}
		}
	}
	return t
}

func cloneMap(t reflect.Type, p unsafe.Pointer) unsafe.Pointer {
	m := reflect.Zero(t).Interface()
	unpack(&m).data = p
	if common, ok := m.(map[string]any); ok {
		return reflect.ValueOf(maps.Clone(common)).UnsafePointer()
	}
	clone := reflect.MakeMap(t)
	for it := reflect.ValueOf(m).MapRange(); it.Next(); {
		clone.SetMapIndex(it.Key(), it.Value())
	}
	return clone.UnsafePointer()
}
