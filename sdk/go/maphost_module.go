//go:build wasip1 || tinygo.wasm

package weir

import (
	"unsafe"
)

//go:wasmimport weir map_get
func mapGet(group, index int32, key *byte, keyLen int32, out *byte, size int32) int32

//go:wasmimport weir map_set
func mapSet(group, message, index int32, key *byte, keyLen int32, value *byte, valueLen int32) int32

//go:wasmimport weir map_set_all
func mapSetAll(sets *byte, size int32) int32

//go:wasmimport weir map_delete
func mapDelete(group, message, index int32, key *byte, keyLen int32) int32

//go:wasmimport weir map_next
func mapNext(group, index int32, from *byte, fromLen, behind int32, out *byte, size int32) int32

// hostMaps are the maps of the host. Its type has no methods in a table, so that a module without maps imports nothing of this.
type hostMaps struct{}

func (c *Call) hostMaps() hostMaps { return hostMaps{} }

func (hostMaps) MapGet(group, index int, key, out []byte) int {
	return int(mapGet(int32(group), int32(index), unsafe.SliceData(key), int32(len(key)), unsafe.SliceData(out), int32(len(out))))
}

func (hostMaps) MapSet(group, message, index int, key, value []byte) int {
	return int(mapSet(int32(group), int32(message), int32(index), unsafe.SliceData(key), int32(len(key)), unsafe.SliceData(value), int32(len(value))))
}

func (hostMaps) MapDelete(group, message, index int, key []byte) int {
	return int(mapDelete(int32(group), int32(message), int32(index), unsafe.SliceData(key), int32(len(key))))
}

func (hostMaps) MapNext(group, index int, from []byte, behind bool, out []byte) (n int, work int64) {
	flag := int32(0)
	if behind {
		flag = 1
	}
	return int(mapNext(int32(group), int32(index), unsafe.SliceData(from), int32(len(from)), flag, unsafe.SliceData(out), int32(len(out)))), 0
}

// getNumber is MapGet into c.value.
func (c *Call) getNumber(group, index int, key string) int {
	return int(mapGet(int32(group), int32(index), unsafe.StringData(key), int32(len(key)), &c.value[0], 8))
}

func (c *Call) setAll(sets []byte) int {
	return int(mapSetAll(unsafe.SliceData(sets), int32(len(sets))))
}
