package tsbuild_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
)

func TestABundleOf10MBRunsWithDefaultLimits(t *testing.T) {
	var source strings.Builder
	source.WriteString("import * as weir from '@weir/sdk';\nconst all = (() => [\n") // nested, like a CommonJS package
	for i := 0; source.Len() < 10e6; i++ {
		source.WriteString("(input) => {\n")
		for kind := range 10 {
			fmt.Fprintf(&source, "  if (input.kind === 'kind %d') return { operation: %d, total: Math.round(input.amount * %[1]d) };\n", kind, i)
		}
		source.WriteString("},\n")
	}
	source.WriteString(`])();
weir.handle("test/large", { input: weir.string }, (ctx, kind) => {
  const buffer = new Uint8Array(40 << 20);
  ctx.reply(all[9000]({ kind, amount: buffer.length >> 20 }));
});`)
	g := startModule(t, build(t, project(t, map[string]string{"main.ts": source.String()})), wasm.Limits{})
	g.send(t, "test/large", "kind 2").want(t, `{"operation":9000,"total":80}`)
}

func TestALargeBundleThatDoesNotStartIsRefusedWithItsSize(t *testing.T) {
	code := build(t, project(t, map[string]string{"main.ts": `globalThis.text = "` + strings.Repeat("x", 2e6) + `".repeat(100);`}))
	_, err := newEngine(t).Prepare(t.Context(), code)
	if _, refused := errors.AsType[*wasm.Refusal](err); !refused || !strings.Contains(err.Error(), "the bundle has 2.") {
		t.Errorf("got %v, want a refusal with the size", err)
	}
}
