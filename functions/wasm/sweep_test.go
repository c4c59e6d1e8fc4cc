package wasm_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions/wasm"
)

func TestASweepLeavesWhatStoredModulesNeed(t *testing.T) {
	dir, later := t.TempDir(), time.Now().Add(time.Hour)
	e := open(t, wasm.Config{CacheDir: dir})
	gone, kept, other := withData("gone", 1), withData("kept", 1), guest(t, "control")
	for _, b := range [][]byte{gone, other, kept} {
		if _, err := e.Prepare(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	e.Sweep(nil, time.Now().Add(-time.Hour))
	if left := files(t, dir); len(left) != 3+2*filesOfCode {
		t.Fatalf("young files are swept: %q is left", left)
	}
	inUse := load(t, e, other, wasm.Limits{})
	e.Sweep(map[string]bool{wasm.Digest(kept): true}, later)
	if left := files(t, dir); len(left) != 1+filesOfCode || e.Has(wasm.Digest(gone)) || !e.Has(wasm.Digest(kept)) {
		t.Errorf("%q is left", left)
	}
	m, err := e.Load(t.Context(), wasm.Digest(kept), func() ([]byte, error) { return nil, errGone }, wasm.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	closing(t, m)
	if got := call(t, instance(t, m, nil), "mine"); !strings.HasPrefix(got, "kept") {
		t.Errorf("the stored module answers %q", got)
	}
	call(t, instance(t, inUse, nil), "00000000") // a swept module keeps running where it is loaded
}

func TestASweepRemovesWhatAnotherReleaseMade(t *testing.T) {
	dir, b := t.TempDir(), guest(t, "hostile")
	e := open(t, wasm.Config{CacheDir: dir})
	if _, err := e.Prepare(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	own := files(t, filepath.Join(dir, "prepared"))[0]
	if err := os.Rename(own, strings.Replace(own, "-wazero-", "-wazero-v0.0.1-", 1)); err != nil {
		t.Fatal(err)
	}
	e.Sweep(map[string]bool{wasm.Digest(b): true}, time.Now().Add(time.Hour))
	if left := files(t, dir); len(left) > 0 {
		t.Errorf("%q is left", left)
	}
}

func TestAnEvictionKeepsTheCodeThatAnotherModuleShares(t *testing.T) {
	dir := t.TempDir()
	e := open(t, wasm.Config{CacheDir: dir})
	gone, kept := withData("gone", 1), withData("kept", 1)
	for _, b := range [][]byte{gone, kept} {
		if _, err := e.Prepare(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	before := e.CacheSizes()
	e.Evict(map[string]bool{wasm.Digest(gone): true}, nil)
	if left, sizes := files(t, dir), e.CacheSizes(); len(left) != 1+filesOfCode || len(sizes) != 1 || sizes[wasm.Digest(kept)] <= before[wasm.Digest(kept)] {
		t.Fatalf("%q is left, with the sizes %v after %v", left, sizes, before)
	}
	e.Evict(map[string]bool{wasm.Digest(kept): true}, nil)
	if left := files(t, dir); len(left) > 0 {
		t.Fatalf("%q is left", left)
	}
	if got := call(t, instance(t, load(t, e, gone, wasm.Limits{}), nil), "mine"); !strings.HasPrefix(got, "gone") {
		t.Errorf("after another upload, the module answers %q", got)
	}
}
