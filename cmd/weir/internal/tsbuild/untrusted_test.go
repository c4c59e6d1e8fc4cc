package tsbuild_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/guest/untrusted"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
)

func TestChecksPassForUntrustedTenants(t *testing.T) {
	g := startUntrusted(t, sdkFolder+"test/guest")
	g.send(t, "test/checks", "").want(t, "passed")
	g.send(t, "test/values", "").want(t, "passed=a+b")

	// A module has no code of its own for cryptography and time zones.
	g = startUntrusted(t, project(t, map[string]string{"main.ts": `import * as weir from "@weir/sdk";
weir.handle("test/host", { input: weir.bytes }, async (ctx, bytes) => {
  const sum = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
  ctx.reply([sum[0], new Intl.DateTimeFormat("en-US", { timeZone: "America/New_York" }).format(0)]);
});`}))
	g.send(t, "test/host", "abc").want(t, `[186,"12/31/1969"]`)
}

func startUntrusted(t *testing.T, folder string) *guest {
	cache, code := filepath.Join(guesttest.Scratch(t), "cache"), build(t, folder)
	engine, err := wasm.New(wasm.Config{CacheDir: cache, CompileTimeout: 10 * time.Minute, Compiler: []string{untrusted.Mark}})
	check(t, err)
	t.Cleanup(func() { check(t, engine.Close()) })
	m, err := engine.Load(t.Context(), wasm.Digest(code), func() ([]byte, error) { return code, nil }, wasm.Limits{})
	check(t, err)
	t.Cleanup(func() { check(t, m.Close()) })
	g := &guest{functions: m.Functions()}
	g.Instance, err = m.NewInstance(t.Context(), nil, nil)
	check(t, err)
	t.Cleanup(g.Close)
	return g
}
