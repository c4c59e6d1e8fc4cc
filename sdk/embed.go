// Package sdk embeds the SDK's source files, without tests. Scaffolded projects get a copy, so that
// they build offline and without the server's dependencies.
//
// Functions do not import this package; they import package weir in sdk/go.
package sdk

import (
	"embed"
	"io/fs"
)

//go:embed abi/batch.go abi/cursor.go abi/doc.go abi/layout.go abi/leaves.go abi/leaves_wasm.go abi/maps.go
//go:embed abi/memory.go abi/pass.go abi/pass_wasm.s abi/put.go abi/put_wasm.s abi/reader.go abi/result.go abi/sets.go abi/single.go abi/values.go abi/writer.go
//go:embed go/broadcast.go go/operator.go abi/log.go
//go:embed abi/eventtime.go go/eventtime.go go/step.go go/weirtest/eventtime.go go/weirtest/steps.go
//go:embed abi/http.go go/config.go go/http.go go/named.go go/service.go go/terminal.go go/weirtest/http.go
//go:embed go/aggregate.go go/call.go go/codec.go go/doc.go go/exports.go go/guest.go go/handle.go go/json.go go/later.go go/list.go go/map.go go/maphost.go go/maphost_module.go go/migrate.go
//go:embed go/panic.go go/record.go go/sets.go go/slot.go go/source.go go/state.go go/text.go go/ttl.go go/union.go
//go:embed go/weirtest/invoke.go go/weirtest/later.go go/weirtest/lists.go go/weirtest/maps.go go/weirtest/weirtest.go
//go:embed go/internal/hostjson/borrow.go go/internal/hostjson/borrow_other.go go/internal/hostjson/borrow_wasm.s
//go:embed go/internal/hostjson/codec.go go/internal/hostjson/describe.go go/internal/hostjson/doc.go
//go:embed go/internal/hostjson/fields.go go/internal/hostjson/host_module.go go/internal/hostjson/host_native.go
//go:embed go/internal/hostjson/patch.go go/internal/hostjson/runtime.go go/internal/hostjson/tinygo.go
//go:embed abi/window.go go/window.go go/weirtest/window.go
//go:embed window/cache.go window/count.go window/message.go window/operator.go window/pane.go window/session.go window/sliding.go window/timer.go
//go:embed abi/calendar.go window/calendar.go window/describe.go window/kept.go window/wide.go zoneinfo/zoneinfo.go zoneinfo/zoneinfo.zip.gz
var source embed.FS

// GoMod is the go.mod of a local copy of the SDK.
const GoMod = "module github.com/weir-run/weir\n\ngo 1.26.0\n"

// Source is the SDK's source: abi, go and go/weirtest. A local copy of the module has it in a folder sdk, below a go.mod
// with GoMod; the guest's go.mod points there:
//
//	require github.com/weir-run/weir v0.0.0
//	replace github.com/weir-run/weir => ./weir-sdk
func Source() fs.FS { return source }
