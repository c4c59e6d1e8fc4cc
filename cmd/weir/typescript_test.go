package main

import (
	"path/filepath"
	"testing"
)

func TestTypeScriptConformance(t *testing.T) { testConformance(t, "typescript", "main.ts") }

// rangesFunction covers the map ranges that the conformance scenario leaves out.
const rangesFunction = `
const numbers = weir.map("numbers", weir.int, weir.json(), { idleTtlMs: 3_600_000 });
const words = weir.map("words", weir.string, weir.int);
weir.handle("test/ranges", { input: weir.bytes }, (ctx) => {
  for (let n = -100; n < 100; n++) numbers.set(ctx, n, { n });
  for (const word of ["a", "ab", "abc", "b"]) words.set(ctx, word, 1);
  const range = [...numbers.entries(ctx, { from: -90, to: 90 })];
  ctx.reply([range.length, range.at(-1), [...words.entries(ctx, { prefix: "ab" })], [...words.entries(ctx, { to: "ab" })]]);
});`

func TestTypeScriptScaffoldReloads(t *testing.T) {
	a := newApp(t, "typescript")
	a.startDev(t)
	a.want(t, "3", "invoke", "example/app", "ann", "3")

	write(t, a.dir, "main.ts", string(readFile(t, filepath.Join(a.dir, "main.ts")))+rangesFunction)
	a.await(t, "reloaded")
	a.want(t, "7", "invoke", "example/app", "ann", "4")
	a.want(t, `[180,[89,{"n":89}],[["ab",1],["abc",1]],[["a",1]]]`, "invoke", "test/ranges", "k", "x")
}
