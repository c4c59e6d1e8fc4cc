package erase

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
)

// freed estimates the room that a pass makes in the storage quota. The next commit measures the job
// again, but a stopped job has none.
type freed struct {
	wire.Stored
	queued, kept int64 // bytes of the queued messages before and after the pass
}

// free counts an entry that is deleted, or replaced by a marker.
func (p *pass) free(e *stored.Entry, marker []byte) {
	bytes := int64(len(e.Key) + len(e.Value) + wire.EntryBytes)
	if marker != nil {
		bytes = int64(len(e.Value) - len(marker))
	}
	if e.State == functions.DelayedState {
		p.freed.Timers += bytes
	} else {
		p.freed.State += bytes
	}
}

func (p *pass) reportFreed() {
	f := &p.freed
	part := float64(f.queued-f.kept-int64(len(p.notices))) / float64(max(f.queued, 1))
	f.Messages = int64(max(part, 0) * float64(p.Manifest.Stored.Messages)) // which includes their copies
	facts.Edit(p.Manifest, facts.Edited{Freed: f.Stored})
}
