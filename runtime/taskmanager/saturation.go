package taskmanager

import (
	"cmp"
	"runtime"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/load"
)

// A TaskManager is busy after its tasks have used busyShare of its cores in busyWindows consecutive
// periods of saturationWindow.
const (
	saturationWindow = 5 * time.Second
	busyWindows      = 2
	busyShare        = 0.8
)

// saturation tells the ResourceManager when to prefer or start another TaskManager, if no slot limit
// does that.
type saturation struct {
	measured time.Time
	windows  int // consecutive busy ones
}

func (s *saturation) busy() bool { return s.windows >= busyWindows }

func (m *Manager) measureSaturation(now time.Time) {
	s := &m.saturation
	window := now.Sub(s.measured)
	if m.config.Host == nil || m.config.Slots < wire.MaxSlots || window < saturationWindow {
		return
	}
	var used time.Duration
	for _, dep := range m.deployments {
		var total time.Duration
		for _, t := range dep.worker.gateway.tasks() {
			total += t.scope.Load.Clock.Totals(now)[load.Busy]
		}
		used += max(total-dep.busy, 0)
		dep.busy = total
	}
	cores := max(cmp.Or(m.config.Offers.Cores, float64(runtime.GOMAXPROCS(0))), 1)
	s.measured = now
	s.windows++
	if used.Seconds() < busyShare*cores*window.Seconds() {
		s.windows = 0
	}
}
