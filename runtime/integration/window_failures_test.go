package integration_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/sdk/abi"
)

var fullWindowsOf10 = abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10, Full: true}

func firingFailsUntil(fixed *atomic.Bool) func(handler string) bool {
	return func(handler string) bool { return handler == abi.HandlerFire && !fixed.Load() }
}

// fill sends n messages of 100 KiB with the time and the value 1, and closes their window.
func (j *windowJob) fill(n int) {
	j.send("k", slices.Repeat([]string{"1 1" + strings.Repeat(" ", 100<<10)}, n)...)
	j.watermark(10)
}

func (j *windowJob) redriveAll(want jobmanager.RedriveView) {
	j.t.Helper()
	if got, err := j.Jobs.Redrive(j.t.Context(), "job", nil); err != nil || got != want {
		j.t.Fatalf("redrive: got %+v and error %v, want %+v", got, err, want)
	}
}

func TestAFailedWindowIsRedrivenWhole(t *testing.T) {
	var fixed atomic.Bool
	onEveryBackend(t, windowSums(firingFailsUntil(&fixed)), func(t *testing.T, c *backed) {
		fixed.Store(false)
		j := deployWindows(t, c.Cluster, fullWindowsOf10)
		j.fill(15)
		j.expect()
		if dead := j.Broker.Records("dead"); len(dead) != 1 || len(dead[0].Value) > 200 {
			t.Fatalf("%d dead letters, want one that is small", len(dead))
		}
		j.redriveAll(jobmanager.RedriveView{Redriven: 1, Failed: 1})
		c.Crash()
		c.Start()
		running(t, c.Cluster, "job")
		fixed.Store(true)
		j.redriveAll(jobmanager.RedriveView{Redriven: 1})
		j.expect("k 0-10/0 15")
		j.finish()
	})
}

func TestAWindowLargerThanAMessageIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failed atomic.Bool
		j := deployWindows(t, start(t, windowSums(func(handler string) bool { return handler == abi.HandlerFire && !failed.Swap(true) })), fullWindowsOf10)
		j.fill(170)
		j.expect("k 0-10/0 170")
		j.finish()
	})
}

func TestAnOversizedWindowIsKeptUntilItsLetterIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := deployWindows(t, start(t, windowSums(nil)), fullWindowsOf10)
		j.fill(310)
		j.expect()
		j.redriveAll(jobmanager.RedriveView{Redriven: 1, Failed: 1})
		if want := `"parts":[` + strings.Repeat("1,", 309) + "1]"; !strings.Contains(j.windows("k"), want) {
			t.Error("the state does not show all messages")
		}
		if _, err := j.Jobs.DeleteDeadLetters(t.Context(), "job", nil); err != nil {
			t.Fatal(err)
		}
		j.expect()
		j.finish()
	})
}

func TestARedriveCannotRunAPartOfAnOversizedWindow(t *testing.T) {
	onEveryBackend(t, windowSums(nil), func(t *testing.T, c *backed) {
		j := deployWindows(t, c.Cluster, abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 5, Full: true})
		j.fill(310)
		j.expect()
		j.redriveAll(jobmanager.RedriveView{Redriven: 2, Failed: 2})
		if _, err := j.Jobs.DeleteDeadLetters(t.Context(), "job", nil); err != nil {
			t.Fatal(err)
		}
		j.expect()
		j.finish()
	})
}

func TestARedriveCannotReplaceANewerWindowResult(t *testing.T) {
	for want, w := range map[string]abi.Windows{
		"k 0-10/2 3": {Kind: abi.WindowSliding, Size: 10, Slide: 10, Lateness: 50},
		"k 1-15/2 3": {Kind: abi.WindowSession, Size: 10, Lateness: 50},
	} {
		synctest.Test(t, func(t *testing.T) {
			var fixed atomic.Bool
			j := deployWindows(t, start(t, windowSums(firingFailsUntil(&fixed))), w)
			j.send("k", "5 1", "20 4")
			j.watermark(30)
			j.expect()
			fixed.Store(true)
			j.send("k", "1 2")
			j.expect(want)
			j.watermark(100)
			j.expect()
			j.redriveAll(jobmanager.RedriveView{Redriven: 1, Superseded: 1})
			j.expect("k 20-30/0 4")
			j.finish()
		})
	}
}

func TestARedrivenFiringReportsAnExpiredNextWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fixed atomic.Bool
		j := deployChainedWindows(t, fullWindowsOf10, firingFailsUntil(&fixed))
		j.fill(6)
		j.expect()
		fixed.Store(true)
		j.redriveAll(jobmanager.RedriveView{Redriven: 1, Late: 1})
		j.expect("k 0-10/0 6", "next late 1")
		j.finish()
	})
}
