//go:build wasip1 && !tinygo

package weir

import (
	"runtime"
	_ "unsafe" // for go:linkname

	"github.com/weir-run/weir/sdk/go/internal/coroutine"
)

// weir build patches the standard library to consult these variables, which the linker merges with
// those of the patches. They stay nil in a module without workflows.
var (
	//go:linkname nowHook time.weirNow
	nowHook func() (millis int64, ok bool)
	//go:linkname timerHook time.weirTimer
	timerHook func()
	//go:linkname sleepHook runtime.weirSleep
	sleepHook func()
	//go:linkname randHook math/rand.weirRand
	randHook func() (uint64, bool)
	//go:linkname randV2Hook math/rand/v2.weirRand
	randV2Hook func() (uint64, bool)
	//go:linkname entropyHook crypto/internal/sysrand.weirRand
	entropyHook func() (uint64, bool)
	//go:linkname mutedHook syscall.weirMuted
	mutedHook func() bool
)

// activeWorkflow is the run whose code is executing, if any. A module has one thread.
var activeWorkflow *Workflow

func setActiveWorkflow(wf *Workflow) { activeWorkflow = wf }

// otherGoroutines counts the goroutines that do not belong to runs.
func otherGoroutines(p *coroutine.Pool) int { return runtime.NumGoroutine() - p.Size() }

// hookStandardLibrary makes time, random numbers and standard output follow the active run.
func hookStandardLibrary() {
	nowHook = func() (int64, bool) {
		if activeWorkflow == nil {
			return 0, false
		}
		return activeWorkflow.run.now, true
	}
	randHook = func() (uint64, bool) {
		if activeWorkflow == nil {
			return 0, false
		}
		return activeWorkflow.random().Uint64(), true
	}
	sleepHook = func() {
		if activeWorkflow != nil {
			activeWorkflow.run.misuse("time.Sleep and the timers of package time are not durable; use Workflow.Sleep or Workflow.Timer")
		}
	}
	mutedHook = func() bool { return activeWorkflow != nil && activeWorkflow.run.muted }
	randV2Hook, entropyHook, timerHook = randHook, randHook, sleepHook
}
