package wasm_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/functions/wasm/testdata/everyday/work"
)

func TestOptimizedGoMatchesNativeGo(t *testing.T) {
	module := build(t, "everyday")
	if share := wasm.OptimizedShare(module); share < 0.95 {
		t.Errorf("%.0f%% of the functions are optimized; check goopt against this Go release", 100*share)
	}
	limits := wasm.Unhurried(wasm.Limits{Fuel: 1e9})
	i := instance(t, load(t, newEngine(t), module, limits), nil)
	for range 20 {
		for _, name := range slices.Sorted(maps.Keys(work.All)) {
			if got, want := call(t, i, name), work.All[name](); got != want {
				t.Fatalf("%s: got %q, want %q", name, got, want)
			}
		}
	}
}

// BenchmarkEveryday compares ordinary Go code in the sandbox with the same code outside.
func BenchmarkEveryday(b *testing.B) {
	m := load(b, newEngine(b), build(b, "everyday"), wasm.Limits{Fuel: 1e9})
	for _, name := range slices.Sorted(maps.Keys(work.All)) {
		b.Run(name+"/guest", func(b *testing.B) { measure(b, m, []byte(name), 1) })
		b.Run(name+"/native", func(b *testing.B) {
			for b.Loop() {
				work.All[name]()
			}
		})
	}
}
