// Package capped runs a test in a child process with limited memory.
package capped

import (
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"syscall"
	"testing"
)

const childVariable = "WEIR_CAPPED_TEST"

// Run repeats the top-level test t in a child process that cannot allocate more than limit bytes.
// It returns true in the child, which should then run the body of the test. The limit applies only
// on Linux, and not with the race detector, whose shadow memory would count.
func Run(t *testing.T, limit uint64) (child bool) {
	t.Helper()
	if os.Getenv(childVariable) != t.Name() {
		command := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=2m")
		command.Env = append(os.Environ(), childVariable+"="+t.Name(), "GOMAXPROCS=2")
		output, err := command.CombinedOutput()
		if t.Logf("%.8000s", output); err != nil {
			t.Errorf("with %d MiB of memory: %v", limit>>20, err)
		}
		return false
	}
	if runtime.GOOS == "linux" && !Race() {
		debug.SetMemoryLimit(int64(limit / 2))
		if err := syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: limit, Max: limit}); err != nil {
			t.Fatal(err)
		}
	}
	return true
}

// Race reports whether the race detector is on.
func Race() bool {
	build, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}
