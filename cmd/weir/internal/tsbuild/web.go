package tsbuild

import (
	"bytes"
	"regexp"
	"strings"

	"github.com/evanw/esbuild/pkg/api"
)

// webAPIs are the files of the SDK's runtime that define the web globals of edition 2. File is not
// listed, because zod refers to it.
var webAPIs = []struct{ file, globals string }{
	{"timers.ts", "setTimeout setInterval clearTimeout clearInterval"},
	{"events.ts", "AbortController AbortSignal Event CustomEvent EventTarget"},
	{"streams.ts", "ReadableStream WritableStream TransformStream TextDecoderStream TextEncoderStream"},
	{"fetch.ts", "fetch Headers Request Response Blob FormData"},
}

// laterEdition matches a call of weir.edition in a bundle, unless it declares edition 1. The build
// has to decide, because imported packages use the globals before that call runs.
var laterEdition = regexp.MustCompile(`\nedition\d*\([^1)]|  edition\d*\([2-9]\);`)

// webImports returns the import statements for the web globals that a bundle uses. Their names are
// common words, so it lets esbuild replace the references, and looks for the replacements.
func webImports(code []byte) (imports string) {
	if !laterEdition.Match(code) {
		return ""
	}
	const marker = "__weir_uses."
	markers := map[string]string{}
	for _, web := range webAPIs {
		for name := range strings.FieldsSeq(web.globals) {
			for _, owner := range []string{"", "globalThis.", "self."} {
				markers[owner+name] = marker + web.file
			}
		}
	}
	marked := api.Transform(string(code), api.TransformOptions{Define: markers, Format: api.FormatESModule}).Code
	for _, web := range webAPIs {
		if bytes.Contains(marked, []byte(marker+web.file)) {
			imports += `import "weir:runtime/` + web.file + `"; `
		}
	}
	return imports
}
