//go:build typescript

package tsbuild_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/testenv/workflowtrace"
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

func TestPLimit(t *testing.T) {
	module := loadWorkflows(t, "limit")
	workflowtrace.NewDriver(t, module).Play(t, readTraces(t, "limit/traces.json")...)
	checkFanOut(t, module, "trace/fan-limit")
}

func TestPackagesAgreeWithNode(t *testing.T) {
	node := exec.CommandContext(t.Context(), "node", "--import", "tsx", "test/web/reference.ts")
	node.Dir, node.Stderr = sdkFolder, os.Stderr
	out, err := node.Output()
	check(t, err)
	var results []struct{ Call, Want string }
	check(t, json.Unmarshal(out, &results))
	if len(results) == 0 {
		t.Fatal("Node.js made no calls")
	}
	g := start(t, "test/web", wasm.Limits{})
	for _, r := range results {
		if o := g.send(t, "test/web", r.Call); strings.Join(o.outputs, "") != r.Want {
			t.Errorf("%.200s:\n got %s %s\nwant [%s]", r.Call, o.outputs, o.failure, r.Want)
		}
	}
}
