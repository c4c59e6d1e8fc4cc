//go:build typescript

package tsbuild_test

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/sdk/abi"
)

func TestZod(t *testing.T) {
	g := start(t, "test/zod", wasm.Limits{})
	g.send(t, "test/visit", `{"page":"https://example.com/a","email":"ann@example.com"}`).want(t, "example.com 1")
	o := g.send(t, "test/visit", `{"page":"nowhere","email":"ann@example.com"}`)
	if o.code != abi.CodeValue || !strings.Contains(o.failure, "Invalid URL") {
		t.Errorf("got %+v, want an invalid message", o)
	}
}
