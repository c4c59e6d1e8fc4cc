package inspect

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/statestore"
)

// RespondToRead sends a read-only handler's response once the state that it saw is committed. It
// causes no checkpoint of its own. Reads of maps and lists are not tracked, so a function that has
// them waits for all of the task's changes.
func (s *Server) RespondToRead(m *functions.Message, answer router.Answer) {
	r, ok := output.ReplyFor(m, answer)
	if !ok {
		return
	}
	function := &s.scope.Plan.Functions[m.Target]
	places, untracked := s.places(function, m.Key), len(function.Maps) > 0
	if function.Workflow != nil {
		places = append(places, statestore.Entry{Group: s.scope.GroupOf(m.Key), State: function.RunState, Hash: functions.Hash(m.Key), Key: m.Key})
	}
	var held bool
	switch {
	case untracked && s.scope.Dirty, slices.ContainsFunc(places, func(e statestore.Entry) bool { return s.state.Changed(&e) }):
		s.output.Reply(m, answer)
		return
	case untracked:
		r.Answer.Epoch, held = s.history.holdForAll(r)
	default:
		r.Answer.Epoch, held = s.history.hold(places, r)
	}
	if !held {
		s.output.ReplyNow(r)
	}
}

// holdForAll is like hold, for a response that may depend on any entry.
func (h *History) holdForAll(answer output.Reply) (number uint64, held bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, epoch := range slices.Backward(h.epochs) {
		if len(epoch.delta.Blocks) > 0 {
			h.reads = append(h.reads, heldRead{answer, epoch.trigger})
			return 0, true
		}
	}
	return h.number, false
}
