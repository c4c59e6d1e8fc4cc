package replays

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/inputlog"
)

// Calls counts the service calls whose effects a replay can repeat or hide.
type Calls struct {
	Failed int64 // or cancelled; the replay can send them again, and they may succeed
	Hidden int64 // had no effect at the point, and an earlier replay has sent them since

	seen map[uint64]bool // by the hash of their keys in the state
}

// add must get the entries in the order of the log.
func (c *Calls) add(e *inputlog.Entry) {
	if e.Kind != inputlog.Result && e.Kind != inputlog.Reopened {
		return
	}
	call := functions.Hash(e.Message.Value)
	switch {
	case e.Outcome().Succeeded() || c.seen[call]:
		return
	case e.Kind == inputlog.Reopened:
		c.Hidden++
	default:
		c.Failed++
	}
	if c.seen == nil {
		c.seen = map[uint64]bool{}
	}
	c.seen[call] = true
}
