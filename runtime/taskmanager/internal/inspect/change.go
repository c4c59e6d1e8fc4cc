package inspect

import (
	"slices"

	"github.com/weir-run/weir/statestore"
)

// LastChange returns a trigger whose commit includes all changes to an address so far. As in
// RespondToRead, any change of the task counts for a function with maps, lists or runs.
func (s *Server) LastChange(id uint16, key []byte) uint64 {
	function := &s.scope.Plan.Functions[id]
	places, untracked := s.places(function, key), len(function.Maps) > 0 || function.HasRuns
	if untracked && s.scope.Dirty || slices.ContainsFunc(places, func(e statestore.Entry) bool { return s.state.Changed(&e) }) {
		return s.scope.Trigger + 1
	}
	return s.history.lastChange()
}

// lastChange returns the trigger of the last sealed epoch with changes, or of the last commit.
func (h *History) lastChange() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, epoch := range slices.Backward(h.epochs) {
		if len(epoch.delta.Blocks) > 0 {
			return epoch.trigger
		}
	}
	return h.trigger
}
