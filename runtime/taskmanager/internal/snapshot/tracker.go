package snapshot

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// Tracker follows a worker's epochs from trigger to commit or abort. It belongs to the worker's
// goroutine.
type Tracker struct {
	Last        Cut    // the last epoch known to be committed
	LastTrigger uint64 // the highest trigger seen, from the JobManager or in a barrier
	Final       bool   // the final epoch is committed
	Unresolved  string // Snapshot.Unresolved as of Last, or as of the attempt's start

	tasks    int
	epochs   []*Epoch    // since Last, in trigger order; at most one is not aborted
	carried  []*Snapshot // of aborted epochs; they join the next epoch that is written
	awaiting *Epoch      // complete, but some of its segments are not durable
}

// NewTracker returns a tracker for a worker with the given number of tasks.
func NewTracker(tasks int, last Cut) *Tracker { return &Tracker{tasks: tasks, Last: last} }

func (t *Tracker) find(trigger uint64) *Epoch {
	for _, e := range t.epochs {
		if e.Trigger == trigger {
			return e
		}
	}
	return nil
}

// open returns the epoch of a trigger. Either the trigger or a snapshot may be first, because
// barriers can overtake the trigger.
func (t *Tracker) open(trigger uint64) *Epoch {
	e := t.find(trigger)
	if e == nil {
		e = &Epoch{Trigger: trigger}
		t.epochs, t.LastTrigger = append(t.epochs, e), max(t.LastTrigger, trigger)
	}
	return e
}

// Trigger records the JobManager's trigger. It returns the epoch if that is now ready to write.
func (t *Tracker) Trigger(c *wire.Trigger, trace *functions.Trace) *Epoch {
	e := t.open(c.Trigger)
	e.ordered, e.Number, e.inline, e.final, e.Trace = true, c.Number, c.Inline, c.Final, trace
	return t.ready(e)
}

// Add records a task's snapshot. It returns the epoch if that is now ready to write.
func (t *Tracker) Add(s *Snapshot) *Epoch {
	e := t.open(s.Trigger)
	e.Snapshots = append(e.Snapshots, s)
	if e.aborted {
		t.carried = append(t.carried, s)
	}
	return t.ready(e)
}

// ready returns e, once, when it can be written. It must wait for its trigger, because the abort of
// the previous epoch, whose changes it would have to carry, arrives on the same connection.
func (t *Tracker) ready(e *Epoch) *Epoch {
	if len(e.Snapshots) < t.tasks || e.aborted || !e.ordered || e.written {
		return nil
	}
	e.written = true
	slices.SortFunc(e.Snapshots, func(a, b *Snapshot) int { return a.Task - b.Task }) // so that simulated runs replay
	e.carried, t.carried = t.carried, nil
	if e.unwritten() {
		t.awaiting = e
		return nil
	}
	return e
}

// Spilled records the outcome of a segment write. It returns the epoch, if any, whose wait for
// segments has ended: the caller must write it, or decline it if the write failed.
func (t *Tracker) Spilled(failed bool) *Epoch {
	e := t.awaiting
	if e == nil || !failed && e.unwritten() {
		return nil
	}
	t.awaiting = nil
	return e
}

// Commit removes and returns a committed epoch, and forgets the aborted ones before it.
func (t *Tracker) Commit(trigger, number uint64) (*Epoch, error) {
	e := t.find(trigger)
	if e == nil {
		return nil, fmt.Errorf("the JobManager committed checkpoint trigger %d, which this TaskManager does not know", trigger)
	}
	t.epochs = slices.DeleteFunc(t.epochs, func(e *Epoch) bool { return e.Trigger <= trigger })
	t.Last, t.Unresolved = Cut{e.file, number, trigger}, ""
	for _, s := range e.Snapshots {
		t.Unresolved, t.Final = max(t.Unresolved, s.Unresolved), t.Final || s.Final
	}
	return e, nil
}

// Abort carries a failed epoch's snapshots over to the next. It reports whether the epoch was live.
func (t *Tracker) Abort(trigger uint64) bool {
	e := t.find(trigger)
	if e == nil || e.aborted {
		return false
	}
	e.aborted = true
	if t.awaiting == e {
		t.awaiting = nil
	}
	t.carried = append(append(t.carried, e.carried...), e.Snapshots...)
	e.carried = nil
	return true
}

// Live returns the epochs that are neither committed nor aborted.
func (t *Tracker) Live() []*Epoch {
	return slices.DeleteFunc(slices.Clone(t.epochs), func(e *Epoch) bool { return e.aborted })
}

// Ending reports whether a final epoch has been triggered.
func (t *Tracker) Ending() bool {
	return t.Final || slices.ContainsFunc(t.epochs, func(e *Epoch) bool { return e.final })
}

// Cuts returns the epochs from which the next attempt might start, newest first.
func (t *Tracker) Cuts() (cuts []Cut) {
	for _, e := range slices.Backward(t.epochs) {
		cuts = append(cuts, Cut{e.file, e.Number, e.Trigger})
	}
	return append(cuts, t.Last)
}

// Uncommitted returns all snapshots that are not known to be committed.
func (t *Tracker) Uncommitted() []*Snapshot {
	left := slices.Clone(t.carried)
	for _, e := range t.epochs {
		left = append(left, e.carried...)
		if !e.aborted { // otherwise they are carried
			left = append(left, e.Snapshots...)
		}
	}
	return left
}
