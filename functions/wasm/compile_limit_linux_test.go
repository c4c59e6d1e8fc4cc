//go:build !race

package wasm_test

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/base/membudget"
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
	runtime.LockOSThread() // the thread ends with the test
	// Only root can raise limits, or drop that capability.
	_ = unix.Prctl(unix.PR_CAPBSET_DROP, unix.CAP_SYS_RESOURCE, 0, 0, 0)
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestAModuleThatDoesNotFitTheBudgetFailsAlone(t *testing.T) {
	free := int64(300 << 20)
	budget := membudget.New(membudget.Config{Limit: 512 << 20, Free: func() int64 { return free }})
	e := open(t, wasm.Config{CacheDir: t.TempDir(), CompileTimeout: compileTimeout, Memory: budget})
	large := hostileGuest(answer)
	large.entries[memories][0] = append([]byte{0}, size(3500)...) // 219 MiB
	growing := hostileGuest(answer).fn(void, "", "i32.const 3500 memory.grow 0 i32.const -1 i32.eq if void unreachable end").export("_initialize", 0, first)
	for _, a := range []*assembly{large, growing} {
		if _, err := e.Prepare(t.Context(), a.bytes()); err == nil || !strings.Contains(err.Error(), "give the server more memory") {
			t.Errorf("a module that does not fit: %v", err)
		}
	}
	if _, err := e.Prepare(t.Context(), standardGuest(t)); err != nil {
		t.Errorf("an ordinary module: %v", err)
	}
	free = 1 << 30 // the first child still gets only a quarter of the limit
	for _, a := range []*assembly{large, growing} {
		if _, err := e.Prepare(t.Context(), a.bytes()); err != nil {
			t.Errorf("after memory was freed: %v", err)
		}
	}
}
