package jobmanager

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// serviceTrouble describes the services and remote functions that fail or cannot keep up, or returns
// "". stalls reports whether a failing service has paused the input.
func serviceTrouble(stats *wire.Stats) (reason string, stalls bool) {
	services := map[string]wire.ServiceStatus{}
	for _, s := range stats.Services {
		sum := services[s.ID]
		services[s.ID] = wire.ServiceStatus{Pending: sum.Pending + s.Pending, Error: max(sum.Error, s.Error), PausesInput: sum.PausesInput || s.PausesInput}
	}
	var reasons []string
	for _, id := range slices.Sorted(maps.Keys(services)) {
		switch s := services[id]; {
		case s.Error != "" && s.PausesInput:
			stalls = true
			reasons = append(reasons, fmt.Sprintf("input is paused because calls to service %s are failing (%d pending): %s", id, s.Pending, s.Error))
		case s.Error != "":
			reasons = append(reasons, fmt.Sprintf("calls to service %s are failing (%d pending): %s", id, s.Pending, s.Error))
		case s.PausesInput:
			reasons = append(reasons, fmt.Sprintf("input is paused until service %s has handled more calls (%d pending)", id, s.Pending))
		}
	}
	if stats.RemoteError != "" {
		reasons = append(reasons, stats.RemoteError)
	}
	return strings.Join(reasons, "; "), stalls
}
