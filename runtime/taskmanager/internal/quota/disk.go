package quota

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// A measurement may walk a directory, so the pause after it is a multiple of its duration.
	busyPause, busyFactor = 20 * time.Millisecond, 50
	idlePause, idleFactor = time.Second, 1000
	// The disk is short if a job may grow by less than shortRoom.
	shortRoom = 32 << 20
)

// Disk is the budget for a process's local disk. The larger a job is, the more space it must leave
// free. So the largest job stops growing first, and smaller ones continue in the space that it leaves.
// It is safe for concurrent use.
type Disk struct {
	free        atomic.Int64 // as last measured, less the growth that was committed since
	uncommitted atomic.Int64 // growth that may not be on the disk yet
	wanted      chan struct{}
	gauges      sync.Map // has the open ones as keys
}

// NewDisk returns a budget that has no limit until Run has measured the disk.
func NewDisk() *Disk {
	d := &Disk{wanted: make(chan struct{}, 1)}
	d.free.Store(unlimited)
	return d
}

// Run measures the free space until ctx is done: often while tasks write, and seldom otherwise. It
// calls short, unless that is nil, after each measurement that leaves a job little room.
func (d *Disk) Run(ctx context.Context, measure func() (int64, error), short func()) {
	for ctx.Err() == nil {
		began, before := time.Now(), d.free.Load()
		if free, err := measure(); err == nil { // the health check reports a broken disk
			d.free.Add(min(free, unlimited) - before)
		}
		took := time.Since(began)
		if short != nil && d.leastRoom() < shortRoom {
			short()
		}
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

func (d *Disk) jobs() map[*Job]bool {
	jobs := map[*Job]bool{}
	for g := range d.gauges.Range {
		jobs[g.(*Gauge).job] = true
	}
	return jobs
}

// leastRoom returns the room of the job that stops first, which may be one that has yet to start.
func (d *Disk) leastRoom() int64 {
	least := d.room(&Job{LocalCheckpoints: true})
	for j := range d.jobs() {
		least = min(least, d.room(j))
	}
	return least
}

// Largest returns the namespace whose running jobs and modules take most of the disk. modules may be nil.
func (d *Disk) Largest(modules func() map[string]int64) (namespace string, bytes int64) {
	sums := map[string]int64{}
	if modules != nil {
		maps.Copy(sums, modules())
	}
	for j := range d.jobs() {
		sums[j.Namespace] += j.localCopies() * j.size.Load()
		if j.LocalCheckpoints {
			sums[j.Namespace] += j.History.Load()
		}
	}
	for name, sum := range sums {
		if sum > bytes {
			namespace, bytes = name, sum
		}
	}
	return namespace, bytes
}
