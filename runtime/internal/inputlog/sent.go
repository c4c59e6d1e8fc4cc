package inputlog

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/identity"
)

// A fix can make a message reach a run earlier or later than at first, so its identity does not show
// whether its first time applies. It therefore has a stamp of what has decided that time, other than queues:
//
//   - A run stamps its messages with the time of their turn, and functions pass stamps on.
//   - A delay adds to the magnitude of a stamp. So one that no run has set is 0 or negative.
//   - A message that has waited for a retry or a redrive has the stamp Detained.

// Detained is the stamp of a message that a failure has delayed.
const Detained = -1

// SentIn returns the stamp of a message.
func SentIn(ext []byte) (stamp int64) {
	if b := functions.Ext(ext, tags.Sent); len(b) == 8 {
		stamp = int64(le.Uint64(b))
	}
	switch delay, _ := DelayIn(ext); {
	case functions.Ext(ext, tags.Redrive) != nil:
		return Detained
	case stamp > 0:
		return stamp + delay
	default:
		return stamp - delay
	}
}

// AppendSent adds a stamp to extensions that have none.
func AppendSent(ext []byte, stamp int64) []byte {
	if stamp == 0 {
		return ext
	}
	var b [8]byte
	return functions.AppendExt(ext, tags.Sent, le.AppendUint64(b[:0], uint64(stamp)))
}

// WithSent returns a copy of ext that has a stamp.
func WithSent(ext []byte, stamp int64) []byte {
	if delay, _ := DelayIn(ext); stamp > 0 {
		stamp -= delay
	}
	return AppendSent(identity.Without(ext, tags.Sent), stamp)
}
