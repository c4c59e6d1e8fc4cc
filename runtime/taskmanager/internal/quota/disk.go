package quota

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// A measurement may walk a directory, so the pause after it is a multiple of its duration.
	busyPause, busyFactor = 20 * time.Millisecond, 50
	idlePause, idleFactor = time.Second, 1000
)

// Disk is the budget for a process's local disk. The larger a job is, the more space it must leave
// free. So the largest job stops growing first, and smaller ones continue in the space that it leaves.
// It is safe for concurrent use.
type Disk struct {
	free        atomic.Int64 // as last measured, less the growth that was committed since
	uncommitted atomic.Int64 // growth that may not be on the disk yet
	wanted      chan struct{}
}

// NewDisk returns a budget that has no limit until Run has measured the disk.
func NewDisk() *Disk {
	d := &Disk{wanted: make(chan struct{}, 1)}
	d.free.Store(unlimited)
	return d
}

// Run measures the free space until ctx is done: often while tasks write, and seldom otherwise.
func (d *Disk) Run(ctx context.Context, measure func() (int64, error)) {
	for ctx.Err() == nil {
		began, before := time.Now(), d.free.Load()
		if free, err := measure(); err == nil { // the health check reports a broken disk
			d.free.Add(min(free, unlimited) - before)
		}
		took := time.Since(began)
		backoff.Sleep(ctx, max(busyPause, busyFactor*took))
		select {
		case <-ctx.Done():
		case <-d.wanted:
		case <-time.After(max(idlePause, idleFactor*took)):
		}
	}
}

func (d *Disk) refresh() {
	select {
	case d.wanted <- struct{}{}:
	default:
	}
}

// room returns how much a job may grow.
func (d *Disk) room(j *Job) int64 {
	size := j.size.Load()
	own, compaction := j.localCopies()*size, int64(0)
	if j.LocalCheckpoints {
		own, compaction = own+j.History.Load(), size
	}
	needed := wire.DiskReserve(own) + compaction
	return (d.free.Load() - max(d.uncommitted.Load(), 0) - needed) / (j.localCopies() + 1) // growth also adds to needed
}
