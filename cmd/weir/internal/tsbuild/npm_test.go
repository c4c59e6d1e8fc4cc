//go:build typescript

package tsbuild_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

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

func TestYAMLFitsTheDefaultLimit(t *testing.T) {
	g := start(t, "test/yaml", wasm.Limits{Fuel: wasm.FuelFor(50 * time.Millisecond)})
	g.PauseWith(func() time.Duration { return time.Second }) // only fuel counts, not a busy machine
	g.send(t, "test/yaml", strings.Repeat("- id: 17\n  name: Ann Lee\n  email: ann@example.com\n  tags: [a, b]\n", 50)).want(t, "50")
}

func TestPackagesAgreeWithNode(t *testing.T) {
	compareWithNode(t, start(t, "test/web", wasm.Limits{}), "test/web", "test/web/reference.ts")
}

func TestBuiltInsAgreeWithNode(t *testing.T) {
	t.Setenv("LC_ALL", "C")
	for _, edition := range []string{"2", "3"} {
		compareWithNode(t, evaluator(t, edition), "test/evaluate", "test/agreement/reference.ts", edition)
	}
}

// compareWithNode sends a function the calls that a script prints with their results.
func compareWithNode(t *testing.T, g *guest, function string, script ...string) {
	node := exec.CommandContext(t.Context(), "node", append([]string{"--import", "tsx"}, script...)...)
	node.Dir, node.Stderr = sdkFolder, os.Stderr
	out, err := node.Output()
	check(t, err)
	var results []struct{ Call, Want string }
	check(t, json.Unmarshal(out, &results))
	if len(results) == 0 {
		t.Fatal("Node.js made no calls")
	}
	for _, r := range results {
		if o := g.send(t, function, r.Call); strings.Join(o.outputs, "") != r.Want {
			t.Errorf("%.200s:\n got %s %s\nwant [%s]", r.Call, o.outputs, o.failure, r.Want)
		}
	}
}
