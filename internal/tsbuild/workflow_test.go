package tsbuild_test

import (
	"encoding/json"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/testenv/workflowtrace"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

func TestWorkflows(t *testing.T) {
	code := build(t, sdkFolder+"test/workflows")
	module, err := newEngine(t).Load(t.Context(), wasm.Digest(code), func() ([]byte, error) { return code, nil }, wasm.Limits{})
	check(t, err)
	t.Cleanup(func() { check(t, module.Close()) })

	text, err := os.ReadFile(sdkFolder + "test/workflows/traces.json")
	check(t, err)
	var own []workflowtrace.Trace
	check(t, json.Unmarshal(text, &own))
	workflowtrace.Run(t, module, own...)

	t.Run("a step's cost does not grow with the journal", func(t *testing.T) {
		perStep := func(steps int64) int64 {
			d := workflowtrace.NewDriver(t, module)
			run := d.NewRun(t, "trace/deadline", "run")
			run.Play([]string{"start"})
			for range steps {
				run.Play([]string{"signal item 1", "call a 1"}, []string{"reply a 200"})
			}
			return d.Fuel / steps
		}
		short, long := perStep(10), perStep(500)
		if t.Logf("fuel per iteration: %d of 10, %d of 500", short, long); long > 2*short {
			t.Error("the long run is more expensive")
		}
	})

	// Together, the large runs exceed an instance's memory.
	for runs, bytes := range map[int]string{3000: "0", 400: "500000"} {
		t.Run("eviction of runs with "+bytes+" bytes", func(t *testing.T) {
			d := workflowtrace.NewDriver(t, module)
			first := d.NewRun(t, "trace/large", "first")
			first.Play([]string{"start " + bytes})
			for i := range runs {
				d.NewRun(t, "trace/large", strconv.Itoa(i)).Play([]string{"start " + bytes})
			}
			before := d.Batches
			if first.Play([]string{"signal end", "completed " + bytes}); d.Batches == before+1 {
				t.Error("the oldest run is still cached")
			}
			t.Logf("fuel per batch: mean %d, highest %d", d.Fuel/int64(d.Batches), d.MaxFuel)
		})
	}

	// Journals hold values from this generator. The key is that of RFC 8439, appendix A.1, and the
	// expected bytes begin its second test vector.
	t.Run("random bytes are ChaCha20", func(t *testing.T) {
		instance, err := module.NewInstance(t.Context(), nil, nil)
		check(t, err)
		defer instance.Close()
		index := slices.IndexFunc(module.Functions(), func(f functions.FunctionSpec) bool { return f.Type.String() == "trace/bytes" })
		start := abi.Record{Kind: abi.RecordStart, Key: make([]byte, 16)}
		reply, err := workflow.Invoke(instance.Call, uint16(index), []byte("run"), 0)(start.Append((&abi.Activation{To: 1, Version: 1}).Append(nil)))
		check(t, err)
		var result abi.Record
		if result.Parse(reply); string(result.Value) != "\x9f\x07\xe7\xbe\x55\x51\x38\x7a" {
			t.Errorf("got %x", result.Value)
		}
	})
}
