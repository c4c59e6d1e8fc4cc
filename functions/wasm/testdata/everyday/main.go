// Command everyday runs the workload of package work that its batch names.
package main

import (
	"unsafe"

	"github.com/weir-run/weir/functions/wasm/testdata/everyday/work"
)

var (
	in, out  [64 << 10]byte
	describe = []byte(`{"abi":1,"sdk":"none","functions":[{"type":"test/everyday"}]}`)
)

//go:wasmexport weir_abi
func abiVersion() int32 { return 1 }

//go:wasmexport weir_describe
func describeModule() int64 {
	return int64(uintptr(unsafe.Pointer(&describe[0])))<<32 | int64(len(describe))
}

//go:wasmexport weir_in
func input(int32) *byte { return &in[0] }

//go:wasmexport weir_out
func output(int32) *byte { return &out[0] }

//go:wasmexport weir_batch
func batch(n int32) int32 {
	if run := work.All[string(in[:n])]; run != nil {
		return int32(copy(out[:], run()))
	}
	return 1
}

func main() {}
