package replays

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/inputlog"
)

// FailedCalls has the service calls that have not succeeded since the point, by the hash of their
// keys in the state. The replay can send them again.
type FailedCalls map[uint64]bool

// add must get the entries in the order of the log.
func (f FailedCalls) add(e *inputlog.Entry) {
	switch {
	case e.Kind != inputlog.Result:
	case e.Outcome().Succeeded():
		delete(f, functions.Hash(e.Message.Value))
	default:
		f[functions.Hash(e.Message.Value)] = true
	}
}
