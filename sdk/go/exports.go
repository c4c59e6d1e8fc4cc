//go:build wasip1 || tinygo.wasm

package weir

import (
	"path"
	"runtime"
	"strconv"
	"unsafe"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/go/internal/hostjson"
)

// module is the guest behind the exports, and description what it last told of itself, kept in reach of the collector.
var (
	module      = newModule()
	description []byte
)

//go:wasmimport weir log
func hostLog(level int32, text unsafe.Pointer, length int32)

func newModule() *Guest {
	g := NewGuest(nil)
	g.call.log = func(level int32, line string) { logLine(&g.call, level, line) }
	hostjson.Warn = func(line string) {
		if g.call.function != nil { // logs are discarded during init
			writeLog(abi.LogContext{Function: g.call.Function(), Key: g.call.Key()}, abi.LogWarn, line)
		}
	}
	return g
}

// logLine adds the invocation's address and the caller of Log or Logf to a line.
func logLine(c *Call, level int32, line string) {
	context := abi.LogContext{Function: c.Function(), Key: c.Key()}
	if _, file, number, ok := runtime.Caller(3); ok {
		context.Source = path.Base(file) + ":" + strconv.Itoa(number)
	}
	writeLog(context, level, line)
}

func writeLog(context abi.LogContext, level int32, line string) {
	text := append(context.Append(make([]byte, 0, 128+len(line))), line...)
	hostLog(level, unsafe.Pointer(unsafe.SliceData(text)), int32(len(text)))
}

//go:wasmexport weir_abi
func weirABI() int32 { return abi.Version }

//go:wasmexport weir_describe
func weirDescribe() int64 {
	description = module.Describe()
	return int64(uint64(uintptr(unsafe.Pointer(unsafe.SliceData(description))))<<32 | uint64(len(description)))
}

//go:wasmexport weir_in
func weirIn(size int32) int32 { return address(module.In(int(size))) }

//go:wasmexport weir_out
func weirOut(size int32) int32 { return address(module.Out(int(size))) }

//go:wasmexport weir_batch
func weirBatch(size int32) int32 {
	hostjson.BeginBatch()
	return int32(module.Batch(int(size)))
}

func address(b []byte) int32 { return int32(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) }
