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

func loadWorkflows(t *testing.T, folder string) *wasm.Module {
	code := build(t, sdkFolder+"test/"+folder)
	module, err := newEngine(t).Load(t.Context(), wasm.Digest(code), func() ([]byte, error) { return code, nil }, wasm.Limits{})
	check(t, err)
	t.Cleanup(func() { check(t, module.Close()) })
	return module
}

func readTraces(t *testing.T, files ...string) (all []workflowtrace.Trace) {
	for _, file := range files {
		text, err := os.ReadFile(sdkFolder + "test/" + file)
		check(t, err)
		var traces []workflowtrace.Trace
		check(t, json.Unmarshal(text, &traces))
		all = append(all, traces...)
	}
	return all
}

func TestWorkflowsOfEdition2(t *testing.T) {
	module := loadWorkflows(t, "programs")
	workflowtrace.RunPrograms(t, module)
	workflowtrace.RunLosers(t, module)
	workflowtrace.NewDriver(t, module).Play(t, readTraces(t, "workflows/both.json", "programs/traces.json")...)
	for _, name := range []string{"trace/fan-all", "trace/fan-map"} {
		t.Run(name, func(t *testing.T) { checkFanOut(t, module, name) })
	}
}

func checkFanOut(t *testing.T, module *wasm.Module, name string) {
	small, large := fanOut(t, module, name, 500), fanOut(t, module, name, 5000)
	t.Logf("fuel per call: %d of 500, %d of 5,000", small, large)
	if large > 2*small {
		t.Error("the cost of a call grows with the fan-out")
	}
}

// fanOut answers the n calls of a run, and returns the fuel per call. The run must stay in memory,
// although more runs start after its first turn than the cache can hold.
func fanOut(t *testing.T, module *wasm.Module, name string, n int) (fuel int64) {
	instance, err := module.NewInstance(t.Context(), nil, nil)
	check(t, err)
	defer instance.Close()
	index := slices.IndexFunc(module.Functions(), func(f functions.FunctionSpec) bool { return f.Type.String() == name })
	turn := func(key string, from int, event abi.Record) (first abi.Record) {
		activation := abi.Activation{From: uint64(from), To: uint64(from + 1), Version: 1}
		event.Time = 1
		reply, err := workflow.Invoke(instance.Call, uint16(index), []byte(key), 0)(event.Append(activation.Append(nil)))
		check(t, err)
		first.Parse(reply)
		return first
	}
	start := func(key string, calls int) {
		turn(key, 0, abi.Record{Kind: abi.RecordStart, Flags: abi.FlagOrdered, Key: make([]byte, 16), Value: []byte(strconv.Itoa(calls))})
	}
	start("run", n)
	fuel = instance.Fuel()
	t.Logf("fuel of the first turn: %d", fuel)
	for i := range n / 4 {
		start(strconv.Itoa(i), 1)
	}
	for step := 1; step <= n; step++ {
		got := turn("run", step, abi.Record{Kind: abi.RecordResult, Step: uint32(step), Value: []byte(`{"id":1,"email":"a@example.com"}`)})
		fuel += instance.Fuel()
		if got.Kind == abi.RecordMiss || step == n && string(got.Value) != strconv.Itoa(n) {
			t.Fatalf("after step %d: got %+v", step, got)
		}
	}
	return fuel / int64(n)
}

func TestWorkflows(t *testing.T) {
	module := loadWorkflows(t, "workflows")
	workflowtrace.Run(t, module, readTraces(t, "workflows/traces.json", "workflows/both.json")...)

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
