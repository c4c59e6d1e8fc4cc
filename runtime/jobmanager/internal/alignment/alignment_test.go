package alignment

import (
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestRoundsTimeoutAndRest(t *testing.T) {
	var m Machine
	at := time.UnixMilli
	report := func(now int64, worker string, trigger uint64, round int, busy bool) Next {
		return m.Report(at(now), worker, &wire.Aligned{Align: wire.Align{Trigger: trigger, Round: round}, Busy: busy})
	}
	want := func(got, want any) {
		if t.Helper(); got != want {
			t.Fatalf("got %+v, want %+v", got, want)
		}
	}
	want(m.Begin(at(0), 1, 2, 5*time.Second), Next{Round: 1, Wake: at(5000)})
	want(report(10, "a", 1, 1, true), Next{})
	want(report(20, "b", 1, 1, false), Next{Round: 2, Wake: at(5000)})
	want(report(30, "a", 1, 2, false), Next{})
	want(report(30, "b", 1, 1, false), Next{}) // an earlier round
	want(report(40, "b", 1, 2, false), Next{Trigger: true})
	want(m.Result, Result{Aligned, 40 * time.Millisecond})

	want(m.Begin(at(50), 2, 1, 5*time.Second), Next{Wake: at(80)})
	want(m.Tick(at(80)), Next{Round: 1, Wake: at(5080)})
	want(report(90, "a", 1, 1, false), Next{}) // an earlier checkpoint
	want(m.Tick(at(100)), Next{Wake: at(5080)})
	want(m.Tick(at(5080)), Next{Trigger: true})
	want(m.Result, Result{Fallback, 5 * time.Second})
	want(report(5090, "a", 2, 1, false), Next{})

	want(m.Begin(at(5100), 3, 1, 5*time.Second), Next{Wake: at(6080)})
	want(m.Interrupt(at(5200)), Next{Trigger: true})
	want(m.Result, Result{Outcome: Unaligned})
	want(m.Interrupt(at(5300)), Next{})
}
