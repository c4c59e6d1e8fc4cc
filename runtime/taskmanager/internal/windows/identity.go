package windows

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// identify returns the ID of the firing that the timer m causes. Only a firing that happens once for
// its window is identified by that window. Count windows can share their bounds, so their timers have
// IDs. The other firings depend on the clock, and get random ones.
func (w *Driver) identify(m *functions.Message, f *window.Firing) identity.ID {
	function := &w.Scope.Plan.Functions[m.Target]
	spec := function.Windows
	if spec.Kind == abi.WindowCount || !spec.EventTime() || f.Timing == window.Early || f.Timing == window.Late {
		return identity.Of(m)
	}
	id := identity.ID{}.With("window", function.NameBytes, m.Key).At(w.Scope.TimeRestarts, f.Start, f.End)
	if f.Timing == window.Cleanup { // a longer lateness can reopen the window
		return id.With("cleanup").At(window.Lag(spec))
	}
	return id
}
