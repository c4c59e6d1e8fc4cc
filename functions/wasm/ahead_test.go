package wasm_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
)

func TestCompilingAheadYieldsToACallerAndStartsAgain(t *testing.T) {
	// The first and third child hang, and the second fails at once.
	first, third, count := pipe(t), pipe(t), t.TempDir()
	script := "cd " + count + "; if mkdir 1; then sleep 600 >" + first + "; elif mkdir 2; then echo served; exit 3; else sleep 600 >" + third + "; fi"
	e := open(t, wasm.Config{CacheDir: t.TempDir(), Compiler: []string{"/bin/sh", "-c", script}})
	module := guest(t, "hostile")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		ended <- e.PrepareAhead(ctx, wasm.Digest(module), func() ([]byte, error) { return module, nil })
	}()
	started := func(name string) {
		held, err := os.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = held.Close() })
	}
	started(first)
	if _, err := e.Prepare(t.Context(), module); err == nil || !strings.Contains(err.Error(), "served") {
		t.Fatalf("the caller got %v", err)
	}
	started(third)
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
