//go:build !tinygo

package hostjson

import (
	"reflect"
	"time"
	"unsafe"
)

// The host relies on layouts that Go does not promise. If a release of Go changes one, these checks
// fail and encoding/json converts the affected types.

// knownTimeLayout reports whether a time.Time is nanoseconds, seconds since year 1, and a zone.
func knownTimeLayout() bool {
	t := time.Date(1, 1, 1, 0, 0, 7, 5, time.UTC)
	return unsafe.Sizeof(t) == 24 && *(*[3]uint64)(unsafe.Pointer(&t)) == [3]uint64{5, 7, 0}
}

// knownMapLayout reports whether a map points to its length.
func knownMapLayout() bool {
	m := map[int]bool{1: true, 2: true, 3: true}
	return **(**uint64)(unsafe.Pointer(&m)) == 3
}

// localIfUTC returns time.Local if its offset is always 0, as it is in a module, and otherwise nil.
func localIfUTC() *time.Location {
	t := time.Unix(0, 0)
	start, end := t.ZoneBounds()
	if _, offset := t.Zone(); offset != 0 || !start.IsZero() || !end.IsZero() {
		return nil
	}
	return time.Local
}

// iface is the layout of an interface value without methods.
type iface struct{ typ, data unsafe.Pointer }

func unpack(v *any) *iface { return (*iface)(unsafe.Pointer(v)) }

// pointerShaped reports whether an interface holds a value of the type itself, not its address.
func pointerShaped(t reflect.Type) bool {
	zero := reflect.Zero(t).Interface()
	return unpack(&zero).data == nil
}

// "if never { onHeap = p }" makes the compiler allocate *p on the heap, where patches may point.
var (
	never bool
	//lint:ignore U1000 only the assignment matters
	onHeap unsafe.Pointer
)
