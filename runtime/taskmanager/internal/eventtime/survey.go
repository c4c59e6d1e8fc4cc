package eventtime

import (
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// survey checks proposed watermarks against the source. A task cannot know that it owns a new
// partition, or that a transaction has written to an idle one, while other tasks read later records.
// A survey starts after the proposal, so it finds whatever was written before those records.
type survey struct {
	surveyor router.Surveyor // nil if the ingress needs no check
	checked  int64
	checking int64
	done     <-chan struct{} // nil unless a survey is in progress
}

// advance starts a survey if one is needed, and reports whether one has just completed.
func (s *survey) advance(committed *checkpoint.EventTime) (completed bool) {
	select {
	case <-s.done:
		s.checked, s.done, completed = s.checking, nil, true
	default:
	}
	if s.surveyor != nil && s.done == nil && committed.Proposed != nil && *committed.Proposed > s.checked {
		s.checking, s.done = *committed.Proposed, s.surveyor.Survey()
	}
	return completed
}
