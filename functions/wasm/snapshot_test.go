package wasm_test

import (
	"errors"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
)

func TestASnapshotModuleInitialisesOnceWithMoreFuel(t *testing.T) {
	const countTo10Million = `loop void
		i32.const 8 i32.const 8 i32.load 2 0 i32.const 1 i32.add i32.store 2 0
		i32.const 8 i32.load 2 0 i32.const 10000000 i32.lt_u br_if 0 end`
	slow := plain().fn(void, "", countTo10Million).export("_initialize", 0, first)
	engine, err := wasm.New(wasm.Config{CacheDir: sharedCache(t), CompileTimeout: compileTimeout, Drafts: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = engine.Close() })
	if _, err := engine.Prepare(t.Context(), slow.bytes()); !errors.Is(err, wasm.ErrFuel) {
		t.Errorf("without the section: got %v, want %v", err, wasm.ErrFuel)
	}

	slow.custom = section(0, text("weir:snapshot"))
	if _, err := engine.Draft(t.Context(), slow.bytes()); !errors.Is(err, wasm.ErrInterpreter) {
		t.Errorf("Draft: got %v, want %v", err, wasm.ErrInterpreter)
	}
	if spent := instance(t, load(t, engine, slow.bytes(), wasm.Limits{}), nil).Fuel(); spent != 0 {
		t.Errorf("a new instance spent %d fuel, want 0", spent)
	}
}
