package taskmanager

import (
	"time"

	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
)

const (
	// catchUpWindow is the time in milliseconds over which a task measures its speed.
	catchUpWindow = 1000
	// farBehindMillis is how long its lag must take to process for a task to be far behind.
	farBehindMillis = 2000

	// A task that is far behind collects output up to twice the size of its state, within these
	// limits. Longer epochs save rewriting the state, so with little state they would only use memory.
	minCatchUpOutput = 4 << 20
	maxCatchUpOutput = outputLimit / 2
)

// catchUp detects that a task is far behind its input. Its output is then seconds late anyway, so it
// need not request a checkpoint for the first record of each epoch. The coordinator still starts one
// within a second of any change.
type catchUp struct {
	since int64         // start of the window, by Scope.Steady
	read  uint64        // records read before the window
	idle  time.Duration // spent waiting during the window
	far   int64         // the lag that counts as far behind, or 0 if the last window rules that out
}

// farBehind reports whether the task was busy and lagging for a whole window, and still has a large lag.
// A mostly idle task is not behind: its lag is in paused partitions or in open transactions.
func (c *catchUp) farBehind(now int64, read uint64, lag int64) bool {
	switch elapsed := now - c.since; {
	case lag <= ingress.PollRecords || c.idle > catchUpWindow/2*time.Millisecond:
		*c = catchUp{since: now, read: read}
	case elapsed >= catchUpWindow:
		*c = catchUp{since: now, read: read, far: int64(read-c.read) * farBehindMillis / elapsed}
	}
	return c.far > 0 && lag > c.far
}

// outputCanWait reports whether the task's pending output is no reason for a checkpoint yet.
func (t *task) outputCanWait() bool {
	stats := &t.scope.Stats
	return t.catchUp.farBehind(t.scope.Steady, stats.In.Load(), stats.Lag.Load()) && !t.output.ClientWaits() &&
		int64(t.output.RecordBytes()) < min(max(2*stats.StateBytes.Load(), minCatchUpOutput), maxCatchUpOutput)
}
