// Package sdk embeds the SDK's source files, without tests. Scaffolded projects get a copy, so that
// they build offline and without the server's dependencies.
//
// Functions do not import this package; they import package weir in sdk/go.
package sdk

import (
	"embed"
	"io/fs"
	"slices"
	"strings"
)

//go:embed abi/*.go abi/*.s go/*.go go/internal go/weirhttp/*.go go/weirtest/*.go window/*.go workflow/*.go zoneinfo/zoneinfo.*
var source embed.FS

// GoMod is the go.mod of a local copy of the SDK. It names the Go version of the oldest projects,
// because the go command refuses a dependency that names a later version than the project does.
const GoMod = "module github.com/weir-run/weir\n\ngo 1.26.0\n"

// Source is the SDK's source: abi, go and go/weirtest. A local copy of the module has it in a folder sdk, below a go.mod
// with GoMod; the guest's go.mod points there:
//
//	require github.com/weir-run/weir v0.0.0
//	replace github.com/weir-run/weir => ./weir-sdk
func Source() fs.FS { return withoutTests{source} }

// withoutTests omits tests from directory listings, which an embed pattern cannot do.
type withoutTests struct{ fs.FS }

func (w withoutTests) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(w.FS, name)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() == "testdata" || strings.HasSuffix(e.Name(), "_test.go")
	}), err
}
