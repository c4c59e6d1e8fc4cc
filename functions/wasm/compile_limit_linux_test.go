//go:build !race

package wasm_test

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/sys/unix"

	"github.com/weir-run/weir/functions/wasm"
)

func TestTheCompilerKeepsLowerHardLimits(t *testing.T) {
	const limited = "TEST_WITH_HARD_LIMITS"
	if os.Getenv(limited) != "" {
		if _, err := open(t, wasm.Config{CacheDir: t.TempDir(), CompileTimeout: compileTimeout}).Prepare(t.Context(), hostileGuest(answer).bytes()); err != nil {
			t.Fatal(err)
		}
		return
	}
	child := exec.CommandContext(t.Context(), "sh", "-c", `ulimit -d 1000000 && ulimit -t 20 && ulimit -f 20000 && exec "$@"`, "sh", os.Args[0], "-test.run", t.Name())
	child.Env = append(os.Environ(), limited+"=1")
	runtime.LockOSThread()                                               // the thread ends with the test
	_ = unix.Prctl(unix.PR_CAPBSET_DROP, unix.CAP_SYS_RESOURCE, 0, 0, 0) // only root can raise limits, or drop that right
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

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
