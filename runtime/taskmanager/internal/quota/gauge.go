package quota

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	unlimited = 1 << 60
	// EntryBytes is the overhead that is counted for each entry.
	EntryBytes = wire.EntryBytes
	// Messages that have not spilled are in every checkpoint: the 3 retained ones, and the next.
	messageCopies, unspilledBytes = 4, 64 << 20
	// workingBytes of a task's pending messages are ordinary buffering, which the state quota ignores.
	workingBytes = 4 << 20
	// A task measures its data after changes of 1/driftPart of its room, or of maxDrift.
	driftPart, maxDrift = 64, 4 << 20
	// 1/marginPart of a quota is its margin; see Gauge.Overdrawn.
	marginPart = 8
	// A job that is Draining may exceed a quota by drainMargins margins, and by drainBytes for the
	// messages that were in flight at the limit.
	drainMargins, drainBytes = 4, 32 << 20
	// foldBytes may always be written during a compaction.
	foldBytes = 1 << 20
	// ampleRoom is more than a batch adds in practice.
	ampleRoom = 256 << 20
)

// Job is what the gauges of a job's tasks in one TaskManager share.
type Job struct {
	Name, Namespace  string
	Tenant           *Tenant
	Disk             *Disk
	LocalCheckpoints bool // its checkpoints are on that disk
	LocalState       bool // it uses the disk backend

	History atomic.Int64 // bytes of its restore points and kept input
	Folds   atomic.Int64 // full compactions in progress
	size    atomic.Int64
}

func (j *Job) localCopies() (n int64) {
	if j.LocalCheckpoints {
		n++
	}
	if j.LocalState {
		n++
	}
	return n
}

// Data is the data of a task.
type Data interface {
	// Activity cheaply returns the bytes ever written to the state, and those of the pending messages.
	Activity() (written, pending int64)
	// Entries returns the sizes of the state and the timers.
	Entries() (state, timers int64)
}

// Gauge measures one task's data, and says how much it may grow within the storage quota, the state
// quota and the local disk.
//
// The JobManager counts committed data, and sends each TaskManager its part of the remaining room.
// Gauges subtract their growth since the last commit, so a limit holds between checkpoints too.
//
// A Gauge belongs to the task's goroutine, except for Committed. A nil Gauge has no limits.
type Gauge struct {
	Denied  bool  // work has found no room; the task clears it
	Waiting int64 // bytes that the whole job frees if its watermark advances; the task sets it

	job  *Job
	data Data

	written, pending int64 // at the last measurement
	sealed           int64 // size of the entries at the last seal
	unsealed         int64 // its part of Tenant.unsealed
	room, margin     int64 // until Full and until Overdrawn
	drainRoom        int64 // until Draining ends
	historyRoom      int64 // until RecordsHistory ends
	limit            Resource
	fileRoom         int64 // room without the state quota
	beforeFold       int64 // bytes written when no fold was last seen
	stalled          bool

	mu        sync.Mutex // guards the fields below; the task may read size without it
	size      wire.Stored
	committed int64
	open      bool
}

// NewGauge returns the gauge of a task.
func NewGauge(job *Job, data Data) *Gauge { return &Gauge{job: job, data: data} }

// Open takes the task's restored data as committed.
func (g *Gauge) Open() {
	size := g.read()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.size, g.committed, g.sealed, g.open = size, size.Total(), size.State+size.Timers, true
	g.job.size.Add(size.Total())
	g.job.Disk.gauges.Store(g, nil)
	g.countUnsealed()
}

// Close forgets the growth that was not committed.
func (g *Gauge) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open = false
	g.job.Disk.gauges.Delete(g)
	g.addUncommitted(g.committed - g.size.Total())
	g.job.Tenant.unsealed.Add(-g.unsealed)
}

func (g *Gauge) read() (size wire.Stored) {
	g.written, g.pending = g.data.Activity()
	size.State, size.Timers = g.data.Entries()
	size.Messages = g.pending + (messageCopies-1)*min(g.pending, unspilledBytes)
	return size
}

func (g *Gauge) addUncommitted(bytes int64) {
	g.job.Tenant.uncommitted.Add(bytes)
	g.job.Disk.uncommitted.Add(bytes * g.job.localCopies())
}

// countUnsealed reports the memory that the state's size at the last seal does not include.
func (g *Gauge) countUnsealed() {
	bytes := max(g.pending-workingBytes, 0)
	if !g.job.LocalState {
		bytes += max(g.size.State+g.size.Timers-g.sealed, 0)
	}
	g.job.Tenant.unsealed.Add(bytes - g.unsealed)
	g.unsealed = bytes
}

// Measure reports the size of the task's data to the other gauges, and returns its growth.
func (g *Gauge) Measure() (grown int64) {
	size := g.read()
	g.mu.Lock()
	defer g.mu.Unlock()
	grown, g.size = size.Total()-g.size.Total(), size
	g.job.size.Add(grown)
	g.addUncommitted(grown)
	g.countUnsealed()
	if g.job.localCopies() > 0 {
		g.job.Disk.refresh()
	}
	return grown
}

// Seal returns the size of the data at the end of an epoch.
func (g *Gauge) Seal() wire.Stored {
	g.Measure()
	g.sealed = g.size.State + g.size.Timers
	g.countUnsealed()
	return g.size
}

// Committed records that the JobManager has counted a result of Seal.
func (g *Gauge) Committed(size wire.Stored) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if grown := size.Total() - g.committed; g.open {
		g.committed += grown
		g.job.Disk.free.Add(-max(grown, 0) * g.job.localCopies())
		g.addUncommitted(-grown)
	}
}

// Update renews the room. Call it between batches.
func (g *Gauge) Update() {
	if g == nil {
		return
	}
	g.findRoom()
	written, pending := g.data.Activity()
	drift := written - g.written + max(pending-g.pending, g.pending-pending)
	if drift > min(max(g.room, 0)/driftPart, maxDrift) {
		g.Measure()
		g.findRoom()
	}
	if g.job.Folds.Load() == 0 {
		g.beforeFold = written
	}
	g.stalled = written-g.beforeFold > max(g.fileRoom, 0)+g.sealed/(2*marginPart)+foldBytes
}

// Stalled reports whether the task must wait for a compaction, because it overwrites its state so
// fast that the old values would exceed its room.
func (g *Gauge) Stalled() bool { return g != nil && g.stalled }

func (g *Gauge) findRoom() {
	n := g.job.Tenant
	g.room, g.margin, g.drainRoom, g.historyRoom = unlimited, unlimited, unlimited, unlimited
	if share := n.storage.Load(); share != nil && share.Quota.Storage > 0 {
		g.narrow(storedSize, min(share.Room, unlimited)+share.Spare[g.job.Name]-n.uncommitted.Load(), share.Quota.Storage)
	}
	if g.job.localCopies() > 0 {
		g.narrow(diskSize, g.job.Disk.room(g.job), wire.DiskReserve(0))
	}
	g.fileRoom = g.room
	if limit := n.settledLimit.Load(); limit > 0 {
		g.narrow(stateSize, limit-n.settledState.Load()-n.unsealed.Load(), limit)
	}
}

// narrow applies a limit of the given size. For the disk, that is the size of its reserve.
func (g *Gauge) narrow(limit Resource, room, size int64) {
	margin := size / marginPart
	g.historyRoom = min(g.historyRoom, room-wire.HistoryReserve(size))
	if room < g.room {
		g.room, g.limit = room, limit
	}
	g.margin = min(g.margin, min(room, unlimited)+margin)
	if limit != diskSize {
		margin = drainMargins*margin + drainBytes
	}
	g.drainRoom = min(g.drainRoom, min(room, unlimited)+margin)
}

// RecordsHistory reports whether the history of keys may grow. It stops at 80% of a quota.
func (g *Gauge) RecordsHistory() bool { return g == nil || g.historyRoom >= 0 }

// Near reports whether a batch could use up the room.
func (g *Gauge) Near() bool { return g != nil && g.room < ampleRoom }

// Full reports whether the task's data must not grow.
func (g *Gauge) Full() bool { return g != nil && g.room < 0 }

// Overdrawn reports whether the margin beyond a limit is used up too. The margin is for what Weir
// stores about an invocation, such as its response, and for work whose growth is not known in advance.
func (g *Gauge) Overdrawn() bool { return g != nil && g.margin < 0 }

// Draining reports whether the task is Full only because of messages that wait for a watermark. The job
// must then keep working, because they cannot leave before it has read more input.
func (g *Gauge) Draining() bool {
	if !g.Full() || g.drainRoom < 0 {
		return false
	}
	// A limit counts more than their size: their copies in checkpoints, and the backend's overhead.
	overhead := max(messageCopies, g.job.Tenant.settledState.Load()/max(g.job.size.Load(), 1)+1)
	return -g.room/overhead < g.Waiting
}

// Fits reports whether there is room for so many more bytes.
func (g *Gauge) Fits(bytes int64) bool { return bytes <= g.room }

// Spend reduces the room until the next Update.
func (g *Gauge) Spend(bytes int64) { g.room, g.historyRoom = g.room-bytes, g.historyRoom-bytes }

// Shortage is the reason why a job cannot grow.
type Shortage struct {
	Disk bool // otherwise a quota
	Text string
}

// Shortage explains why the gauge is Full, and records that a quota has throttled the namespace.
func (g *Gauge) Shortage(now int64) Shortage {
	j := g.job
	remedy := "delete data, savepoints (weir savepoints delete) and the restore points that hold the data (weir restore-points delete); " +
		"for kept-input, delete the oldest points of its job or lower restorePoints.maxInput, and let that job run"
	if g.limit == diskSize && (j.Tenant.LimitsStorage() || j.Tenant.settledLimit.Load() > 0) {
		return Shortage{true, fmt.Sprintf("job %s cannot grow, because the installation is out of disk space; ask an operator for more", j.Name)}
	}
	if g.limit == diskSize {
		return Shortage{true, fmt.Sprintf("job %s cannot grow, because too little local disk is left for a job of its size; "+
			"see weir quota %s, and %s, or give the process more disk (see --disk-limit)", j.Name, j.Namespace, remedy)}
	}
	j.Tenant.throttle(g.limit, now)
	if g.limit == stateSize {
		remedy = "delete data"
	} else if share := j.Tenant.storage.Load(); share != nil && share.Points != "" {
		remedy = share.Points + "; or " + remedy
	}
	return Shortage{false, fmt.Sprintf("job %s cannot grow, because namespace %s has exceeded its quota of %s (see weir quota %[2]s); "+
		"%[4]s, or raise the quota; "+wire.WaysOut, j.Name, j.Namespace, limitNames[g.limit], remedy)}
}
