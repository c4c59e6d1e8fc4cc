// Package tsbuild turns a TypeScript project into a WASM module without an external toolchain. It
// bundles the project with esbuild and appends the bundle to the embedded QuickJS engine.
package tsbuild

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"regexp"

	"github.com/weir-run/weir/sdk/typescript"
)

// Entry is the file that a project starts from.
const Entry = "main.ts"

// polyfills take time to initialise, so a module only gets those that its bundle mentions.
var polyfills = []struct {
	file    string
	mention *regexp.Regexp
}{
	{"url.js", regexp.MustCompile(`URL(SearchParams)?\b`)},
	{"clone.js", regexp.MustCompile(`structuredClone\b`)},
}

// localeMethods are replaced only in bundles that mention them, for the same reason.
var localeMethods = regexp.MustCompile(`toLocale|localeCompare`)

// Build returns the module for the project in folder. The same sources give the same bytes in any
// folder. It does not check types. If the sources do not compile, the error has esbuild's report.
func Build(ctx context.Context, folder string) ([]byte, error) {
	code, sourceMap, err := bundle(ctx, folder, entryCode)
	if err == nil && localeMethods.Match(code) {
		code, sourceMap, err = bundle(ctx, folder, localeCode+entryCode)
	}
	if err != nil {
		return nil, err
	}
	files, lines, err := lineTable(sourceMap)
	if err != nil {
		return nil, fmt.Errorf("read source map: %w", err)
	}
	var prelude []byte
	for _, p := range polyfills {
		if p.mention.Match(code) {
			script, err := unpack(p.file)
			if err != nil {
				return nil, err
			}
			prelude = append(prelude, script...)
		}
	}
	engine, err := unpack("engine.wasm")
	if err != nil {
		return nil, err
	}
	return link(engine, files, lines, prelude, code), nil
}

// unpack returns a file that tools/build-typescript-engine.sh built.
func unpack(name string) ([]byte, error) {
	f, err := typescript.Files().Open("engine/dist/" + name + ".gz")
	if err != nil {
		return nil, err
	}
	defer f.Close() // read only
	r, err := gzip.NewReader(f)
	if err != nil {
		return nil, fmt.Errorf("unpack %s: %w", name, err)
	}
	return io.ReadAll(r)
}
