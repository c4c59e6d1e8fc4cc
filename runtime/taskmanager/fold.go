package taskmanager

import (
	"context"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// fold compacts checkpoint files into one base, or merges deltas into one. It runs on its own
// goroutine.
func (w *worker) fold(ctx context.Context, c *wire.Fold) {
	answer := &wire.Folded{Attempt: w.attempt, Name: c.Name, Merge: c.Merge}
	groups, now := functions.KeyGroup(c.Groups), time.Now().UnixMilli()
	if c.Now != 0 { // the local clock may be ahead, and expired entries are dropped for the whole job
		now = min(now, c.Now)
	}
	var file checkpoint.FileRef
	var err error
	storage := checkpoint.WithInline(&w.storage, c.Inline)
	if c.Merge {
		file, err = checkpoint.MergeFiles(ctx, storage, c.Name, c.Deltas, 0, groups)
	} else {
		file, err = checkpoint.FoldFiles(ctx, storage, c.Name, c.Bases, c.Deltas, 0, groups, now)
	}
	if ctx.Err() != nil {
		return // the attempt is ending, which is not a failure of the compaction
	}
	if err != nil {
		answer.Error = err.Error()
	}
	answer.File = file
	w.send(answer)
}
