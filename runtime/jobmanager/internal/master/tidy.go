package master

import (
	"context"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
)

// tidyAfter is the time without a commit after which a job takes checkpoints only to free storage.
const tidyAfter = 2 * time.Second

// tidying is the progress of master.tidy.
type tidying struct {
	until   uint64 // the checkpoint that ends it
	ballast int64  // at its start, so that a failing join does not keep the job busy
}

// tidy makes an idle job drop its unneeded input and its ballast, and then delete the files. Only
// checkpoints do that, and a job that has used up its storage would take none.
func (j *master) tidy(ctx context.Context) error {
	m, c := j.store.Manifest(), j.epochs
	if m == nil {
		return nil
	}
	if m.Number+manifests.FlushEpochs <= c.tidying.until { // the remaining checkpoints delete those files
		j.input.dropped = 0
	}
	input, ballast := j.unneededInput()+j.input.dropped > spareInput, manifests.Ballast(m)
	due := input || ballast > 0 && ballast != c.tidying.ballast && c.coordinator != nil
	if due && j.gate.allows(lifecycle.OpUpkeep) && j.alarm.reached(m.Time.Add(tidyAfter)) {
		c.tidying = tidying{m.Number + 2*manifests.FlushEpochs, ballast}
		if j.life.State() == lifecycle.Sleeping && !j.sleeper.requested {
			return j.sleeper.wake(ctx, "no restore point needs its kept input")
		}
	}
	c.compactor.Tidy = m.Number < c.tidying.until
	if c.compactor.Tidy && c.coordinator != nil && !c.sweeper.Flushing() {
		c.sweeper.Flush()
		j.inbox.Put(j.wantEpoch)
	}
	return nil
}
