//go:build !tinygo

package hostjson

import (
	"reflect"
	"strconv"
	"time"
	"unsafe"

	"github.com/weir-run/weir/sdk/abi"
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

// runtimeBlock is what the host needs to create maps and times; see abi.RuntimeSeed.
var runtimeBlock struct {
	seed    uintptr
	hashKey [3]uintptr
	local   **time.Location
	zones   [2*abi.MaxZone + 1]*time.Location // each is set once
}

// runtimeAddress returns the address of runtimeBlock, or 0 if the host does not know the maps and
// time zones of this runtime. GOEXPERIMENT=mapsplitgroup gives a group a third field.
func runtimeAddress() uintptr {
	if groupOf(reflect.TypeFor[map[string]int]()).NumField() != 2 || unsafe.Sizeof(time.Location{}) != 104 {
		return 0
	}
	runtimeBlock.local = &time.Local
	return uintptr(unsafe.Pointer(&runtimeBlock))
}

// shareZone lets the host use the zone of a parsed time for other times with its offset.
func shareZone(t *time.Time, utc *time.Location) {
	_, offset := t.Zone()
	i := abi.MaxZone + offset/abi.ZoneStep
	if zones := &runtimeBlock.zones; time.Local == utc && offset%abi.ZoneStep == 0 && uint(i) < uint(len(zones)) && zones[i] == nil &&
		t.Location() != time.UTC {
		zones[i] = t.Location()
	}
}

// mapHeader and mapTable have the sizes and pointers of the runtime's types.
type (
	mapHeader struct {
		Length, Seed uintptr
		Directory    unsafe.Pointer
		_            [3]uintptr
	}
	mapTable struct {
		_      [2]uintptr
		Groups unsafe.Pointer
		_      uintptr
	}
)

// reseed gives the host's next maps a seed from the runtime.
func reseed() {
	runtimeBlock.seed = (*mapHeader)(reflect.MakeMap(reflect.TypeFor[map[string]int]()).UnsafePointer()).Seed
}

func descriptorOf(t reflect.Type) unsafe.Pointer { return (*iface)(unsafe.Pointer(&t)).data }

// groupOf returns the type in which the runtime stores 8 entries of a map.
func groupOf(t reflect.Type) reflect.Type {
	const offset = 64 // after the common part of a descriptor, the key type and the value type
	return bind(t, *(*unsafe.Pointer)(unsafe.Add(descriptorOf(t), offset)))
}

// hasherOf returns the hash function of a map type.
func hasherOf(t reflect.Type) func(key unsafe.Pointer, seed uint64) uint64 {
	const offset = 72
	return *(*func(unsafe.Pointer, uint64) uint64)(unsafe.Add(descriptorOf(t), offset))
}

// nearHashKey has the type of the runtime's hash key. The linker orders variables by size.
var nearHashKey [4]uintptr

// findHashKey looks for the key of the runtime's hash function, which is not exported, by trying
// which words yield two hashes of the empty string.
func findHashKey() bool {
	const reach = 2048 // words
	hash, empty := hasherOf(reflect.TypeFor[map[string]int]()), ""
	first, second := hash(unsafe.Pointer(&empty), 0), hash(unsafe.Pointer(&empty), 1)
	for i := range 2 * reach {
		key := (*[3]uintptr)(unsafe.Add(unsafe.Pointer(&nearHashKey), 8*(i/2^-(i%2)))) // 0, -1, 1, -2, ...
		try := func(seed uintptr) uint64 {
			product := uint64(uint32(seed^key[1])) * uint64(uint32(key[0]^key[2]))
			return uint64(uint32(product ^ product>>32))
		}
		if try(0) == first && try(1) == second {
			runtimeBlock.hashKey = *key
			return true
		}
	}
	return false
}

var mapsChecked, mapsAgree bool

// hostBuildsMaps reports whether the runtime finds the keys in maps that the host has built.
func hostBuildsMaps() bool {
	if !mapsChecked && Available() && runtimeAddress() != 0 {
		mapsChecked, mapsAgree = true, true // for the types of checkMaps
		mapsAgree = (!inModule || findHashKey()) && checkMaps()
	}
	return mapsAgree
}

func checkMaps() bool {
	const key = "the keys have a length for each case of the hash function, and one is long"
	lengths := [...]int{0, 1, 3, 4, 7, 8, 9, 16, 21, len(key)}
	var names, numbers string
	for _, n := range lengths {
		names, numbers = names+`,"`+key[:n]+`":true`, numbers+`,"`+strconv.Itoa(-n)+`":true`
	}
	type maps struct {
		S map[string]bool
		I map[int32]bool
		L map[int64]bool
	}
	m, c := new(maps), newCodec(describe(reflect.TypeFor[maps]()), 0)
	ok := c.unmarshal([]byte(`{"S":{`+names[1:]+`},"I":{`+numbers[1:]+`},"L":{`+numbers[1:]+`}}`), unsafe.Pointer(m))
	for _, n := range lengths {
		ok = ok && m.S[key[:n]] && m.I[int32(-n)] && m.L[int64(-n)]
	}
	return ok
}

// bind returns an interface that holds a pointer, with that pointer replaced by p.
func bind[I any](i I, p unsafe.Pointer) I {
	(*iface)(unsafe.Pointer(&i)).data = p
	return i
}

// iface is the layout of an interface value.
type iface struct{ typ, data unsafe.Pointer }

func unpack(v *any) *iface { return (*iface)(unsafe.Pointer(v)) }

// pointerShaped reports whether an interface holds a value of the type itself, not its address.
func pointerShaped(t reflect.Type) bool {
	if t.Size() != 8 {
		return false
	}
	zero := reflect.Zero(t).Interface()
	return unpack(&zero).data == nil
}

// "if never { onHeap = p }" makes the compiler allocate *p on the heap, where patches may point.
var (
	never bool
	//lint:ignore U1000 only the assignment matters
	onHeap unsafe.Pointer
)
