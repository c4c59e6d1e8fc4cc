//go:build !race

package wasm_test

import (
	"errors"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/weir-run/weir/functions/wasm"
)

func TestTheCompilerStaysWithinTheFreeMemoryOfTheCgroup(t *testing.T) {
	e := open(t, wasm.Config{CacheDir: t.TempDir(), CompileTimeout: compileTimeout})
	stat := &fstest.MapFile{Data: []byte("anon 800000000")}
	wasm.SetRootFS(e, fstest.MapFS{
		"proc/self/cgroup":          {Data: []byte("0::/")},
		"sys/fs/cgroup/memory.max":  {Data: []byte("1073741824")},
		"sys/fs/cgroup/memory.stat": stat,
	})
	large := hostileGuest(answer)
	large.entries[memories][0] = append([]byte{0}, size(4096)...) // 256 MiB
	_, err := e.Prepare(t.Context(), large.bytes())
	if refusal := new(wasm.Refusal); !errors.As(err, &refusal) || !strings.Contains(err.Error(), "memory") {
		t.Errorf("a module that does not fit: %v", err)
	}
	if _, err := e.Prepare(t.Context(), standardGuest(t)); err != nil {
		t.Errorf("an ordinary module: %v", err)
	}
	stat.Data = []byte("anon 0")
	if _, err := e.Prepare(t.Context(), large.bytes()); err != nil {
		t.Errorf("after memory was freed: %v", err)
	}
}
