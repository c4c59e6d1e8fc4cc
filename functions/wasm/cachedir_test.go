package wasm_test

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
)

// Kubernetes makes a volume group-writable each time it mounts it for a pod with fsGroup.
func TestAGroupWritableCacheIsRebuilt(t *testing.T) {
	for _, changed := range []string{"", "code"} {
		cfg, b := wasm.Config{CacheDir: t.TempDir()}, guest(t, "hostile")
		load(t, open(t, cfg), b, wasm.Limits{})
		if err := exec.Command("chmod", "-R", "g+rwX", filepath.Join(cfg.CacheDir, changed)).Run(); err != nil {
			t.Fatal(err)
		}
		e := open(t, cfg)
		if left := files(t, cfg.CacheDir); len(left) > 0 {
			t.Errorf("untrusted files were kept: %q", left)
		}
		if got := call(t, instance(t, load(t, e, b, wasm.Limits{}), nil), "eok"); got != "eok" {
			t.Errorf("the recompiled module returned %q", got)
		}
		if !open(t, cfg).Has(wasm.Digest(b)) {
			t.Error("the rebuilt cache was discarded at the next start")
		}
	}
}
