//go:build rust

package wasm_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/internal/testenv/workflowtrace"
	"github.com/weir-run/weir/sdk/abi"
)

func rustExample(t testing.TB, name string) *wasm.Module {
	t.Helper()
	weir, err := binary.Find()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), name+".wasm")
	build := exec.CommandContext(t.Context(), weir, "build", "../../sdk/rust/examples/"+name, "--file", file)
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	module, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return load(t, newEngine(t), module, wasm.Limits{})
}

func rustOrders(t testing.TB) *wasm.Instance { return instance(t, rustExample(t, "orders"), nil) }

func TestRustWorkflows(t *testing.T) {
	module := rustExample(t, "traces")
	workflowtrace.Run(t, module)

	// Together, these runs exceed an instance's memory.
	d, input := workflowtrace.NewDriver(t, module), strings.Repeat("x", 200_000)
	first := d.NewRun(t, "trace/collect", "first")
	if first.Play([]string{"start i"}, []string{"signal item 1", "emit 1"}); d.Batches != 2 {
		t.Errorf("2 events of an active run took %d batches", d.Batches)
	}
	for i := range 400 {
		d.NewRun(t, "trace/collect", fmt.Sprint(i)).Play([]string{"start " + input})
	}
	first.Play([]string{"signal item end", "completed i"})
}

func TestRustWorkflowPrograms(t *testing.T) {
	module := rustExample(t, "programs")
	workflowtrace.RunPrograms(t, module)

	fanOut := func(calls int) (fuel int64) {
		program, script := fmt.Sprint("map ", calls), [][]string{{"start "}}
		for i := range calls {
			program += fmt.Sprintf(" {call k%d}", i)
			script[0] = append(script[0], fmt.Sprint("call k", i))
			script = append(script, []string{fmt.Sprintf("reply k%d 200", i)})
		}
		script[0][0] += workflowtrace.Compile(program)
		script[calls] = append(script[calls], "completed *")
		d := workflowtrace.NewDriver(t, module)
		d.NewRun(t, "trace/program", "run").Play(script...)
		t.Logf("%d calls: %d units of fuel, and %d in the largest batch", calls, d.Fuel, d.MaxFuel)
		return d.Fuel
	}
	// Both sizes overflow the first output buffer, so that their first turn runs twice.
	if small, large := fanOut(2500), fanOut(5000); large > small*22/10 {
		t.Error("the cost of a fan-out is not linear")
	}
}

// rustOrderBatches returns the input of BenchmarkOrders.
func rustOrderBatches(records int) []abi.Batch {
	r := rand.New(rand.NewPCG(1, 1))
	batches := make([]abi.Batch, 64) // too many for the branch predictor to learn
	for n := range batches {
		batches[n].Reset(1_700_000_000_000, 1)
		for range records {
			key, items := fmt.Sprintf("c%07d", r.IntN(100_000)), make([]string, 1+r.IntN(4))
			for i := range items {
				items[i] = fmt.Sprintf(`{"sku":"sku-%d","qty":%d,"cents":%d}`, r.IntN(9999), 1+r.IntN(5), r.IntN(9999))
			}
			state := fmt.Appendf(nil, `{"orders":%d,"cents":%d,"lastOrder":"o-000000001","country":"DE"}`, r.IntN(100), r.IntN(4_000_000))
			batches[n].Single(0, []byte(key), state, &abi.Message{Kind: abi.KindIngress, Value: fmt.Appendf(nil,
				`{"id":"o-%09d","customer":%q,"country":"US","time":1790000000000,"gift":%v,"items":[%s]}`, n, key, r.IntN(9) == 0, strings.Join(items, ","))})
		}
	}
	return batches
}

func TestRustOrdersGiveTheSameBytesAsGo(t *testing.T) {
	rust := rustOrders(t)
	reference := instance(t, load(t, newEngine(t), build(t, "../../../tools/internal/bench/guest/orders"), wasm.Limits{}), nil)
	for _, batch := range rustOrderBatches(4) {
		want, err := reference.Call(batch.Bytes())
		if err != nil {
			t.Fatal(err)
		}
		if got, err := rust.Call(batch.Bytes()); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
}

func BenchmarkRustOrders(b *testing.B) {
	const records = 64
	i, batches := rustOrders(b), rustOrderBatches(records)
	began, fuel := processor.Time(), int64(0)
	for n := 0; b.Loop(); n++ {
		if _, err := i.Call(batches[n%len(batches)].Bytes()); err != nil {
			b.Fatal(err)
		}
		fuel += i.Fuel()
	}
	b.ReportMetric(float64(processor.Time()-began)/float64(b.N)/records, "cpu-ns/message")
	b.ReportMetric(float64(fuel)/float64(b.N)/records, "units/message")
}
