package taskmanager

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/internal/hosthealth"
	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestChangesOfTheLeaderAreNoFaultOfTheHost(t *testing.T) {
	for changes, want := range map[bool]wire.Condition{true: wire.Working, false: wire.Degraded} {
		synctest.Test(t, func(t *testing.T) {
			m := &Manager{}
			m.leader.Store(m.newLeader(1))
			h, reports := newHealth(m), make(chan func(error))
			target := hosthealth.Target{Key: wire.DependencyLeader, Watch: func(ctx context.Context, report func(error)) {
				reports <- report
				<-ctx.Done()
			}}
			h.monitor.Need(t.Context(), target)
			report := <-reports
			for outage := range uint64(5) {
				for range 6 {
					time.Sleep(hosthealth.Tick)
					h.monitor.Need(t.Context(), target)
					h.monitor.Advance(time.Now())
				}
				if changes {
					m.leader.Store(m.newLeader(outage + 2))
				}
				report(nil)
			}
			var offer wire.Offer
			h.describe(&offer)
			got := wire.Working
			for _, c := range offer.Health.Checks {
				got = max(got, c.Condition)
			}
			if got != want {
				t.Errorf("if the leader changes (%t): got condition %d, want %d", changes, got, want)
			}
		})
	}
}
