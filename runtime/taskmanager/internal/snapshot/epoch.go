package snapshot

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Epoch is one worker's part of a checkpoint.
type Epoch struct {
	Trigger   uint64
	Number    uint64 // of the manifest that would commit it; 0 until the trigger arrives
	Snapshots []*Snapshot
	carried   []*Snapshot // snapshots of aborted epochs, whose changes and output join this one
	aborted   bool
	Trace     *functions.Trace // nil if the epoch is not traced
	written   bool             // writing has been started or scheduled
	ordered   bool             // the trigger has arrived, and with it the outcome of earlier epochs
	final     bool             // the attempt ends after this epoch
	shared    bool             // see ShareLanes
	carrier   int
	inline    int    // size up to which the manifest holds the files inline
	file      string // name of the snapshot file
}

// All yields the carried snapshots, then the epoch's own.
func (e *Epoch) All(yield func(*Snapshot) bool) {
	for _, list := range [][]*Snapshot{e.carried, e.Snapshots} {
		for _, s := range list {
			if !yield(s) {
				return
			}
		}
	}
}

// ShareLanes sends all the epoch's output through the lanes of one task.
func (e *Epoch) ShareLanes(task int) { e.shared, e.carrier = true, task }

// Carrier returns the task whose lanes publish a snapshot's output.
func (e *Epoch) Carrier(s *Snapshot) int {
	if e.shared {
		return e.carrier
	}
	return s.Task
}

// OutputBytes returns the size of the exactly-once output.
func (e *Epoch) OutputBytes() (size int) {
	for s := range e.All {
		for _, chunks := range s.Output.Outboxes {
			size += output.Size(chunks)
		}
	}
	return size
}

// changes reports whether any state changed.
func (e *Epoch) changes() bool {
	for s := range e.All {
		if len(s.Delta.Blocks) > 0 {
			return true
		}
	}
	return false
}

// idle reports whether all tasks are idle. If that holds for every worker, a bounded job has ended,
// because a snapshot is a consistent cut and termination is a stable property (Chandy and Lamport,
// 1985, section 4).
func (e *Epoch) idle() bool {
	for _, s := range e.Snapshots {
		if !s.idle() {
			return false
		}
	}
	return true
}

// unwritten reports whether the epoch refers to a segment that is not durable yet.
func (e *Epoch) unwritten() bool {
	for _, s := range e.Snapshots {
		for _, parts := range [][]queue.Part{s.Mailbox, s.Queued} {
			for i := range parts {
				if parts[i].Pending() {
					return true
				}
			}
		}
	}
	return false
}

// segments lists the segment files that the epoch refers to.
func (e *Epoch) segments() []checkpoint.FileRef {
	var files []checkpoint.FileRef
	seen := map[string]bool{}
	for _, s := range e.Snapshots {
		for _, parts := range [][]queue.Part{s.Mailbox, s.Queued} {
			for i := range parts {
				if !parts[i].Spilled() {
					continue
				}
				if file := parts[i].Reference().File; !seen[file.Name] {
					seen[file.Name] = true
					files = append(files, file)
				}
			}
		}
	}
	return files
}
