// Package coordinator decides when the checkpoints (epochs) of one attempt are triggered, committed
// and aborted. It has no I/O and no clock: the caller passes each event with the current time, and
// performs the returned actions in order.
//
// At most one epoch is in progress, and it commits only after every worker has acknowledged it.
package coordinator

import (
	"time"

	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// Request describes an epoch that is needed even if nothing has changed.
type Request struct {
	Version   int  // version to switch to at the barrier; 0 for none
	Final     bool // the attempt ends with this epoch
	Savepoint bool
	// Quiesce makes the epoch hold the dead letters of all output up to it. Epochs that pause the
	// tasks precede it, until no record can be refused any more.
	Quiesce bool
	Pause   int // counts those epochs from 1; set by the coordinator
}

// Epoch is a checkpoint in progress.
type Epoch struct {
	ID      uint64 // trigger ID; unlike manifest numbers, aborted epochs use one up
	Request Request
	Acks    map[string]*wire.Acknowledge // by worker
	Started time.Time

	unhurried time.Duration // its length if it was not wanted promptly, or else 0
}

// Idle reports whether every ingress had reached its end, and no message was pending, at the
// barrier.
func (e *Epoch) Idle() bool {
	for _, ack := range e.Acks {
		if !ack.Idle {
			return false
		}
	}
	return true
}

// Code returns the epoch's changes to the numbers of runs on earlier code.
func (e *Epoch) Code() (changes runcode.Counts) {
	for _, ack := range e.Acks {
		changes.Merge(ack.Code)
	}
	return changes
}

// PausedRuns adds the epoch's change to a number of paused workflow runs. nil stands for unknown.
func (e *Epoch) PausedRuns(n *int64) *int64 {
	for _, ack := range e.Acks {
		if n == nil || ack.PausedRuns == nil { // an older TaskManager reports none
			return nil
		}
		n = new(*n + *ack.PausedRuns)
	}
	return n
}

// Event is an input of Step: one of the types below.
type Event any

type (
	// Wanted reports that tasks have changes to commit. The fields are those of wire.Want.
	Wanted struct{ Urgent, Lone, Deferrable, Awaited, Now, Full bool }
	// Asked queues a Request.
	Asked struct{ Request }
	// FirstBy asks for the attempt's first epoch at a time, unless one is triggered earlier.
	FirstBy struct{ At time.Time }
	// Acked is a worker's response to a trigger.
	Acked struct {
		Worker string
		Ack    *wire.Acknowledge
	}
	// Committed reports that the manifest of the open epoch was written.
	Committed struct{ Number uint64 }
	// Published reports that a lane has published its outboxes up to and including Number.
	Published struct {
		Lane   string
		Number uint64
	}
	// Settled reports that a Settle action succeeded.
	Settled struct{}
	// Cancelled stops further epochs from being triggered.
	Cancelled struct{}
	// Ticked reports that time has passed.
	Ticked struct{}
)

// Action is an output of Step: one of the types below.
type Action any

type (
	// Trigger starts an epoch on all workers.
	Trigger struct {
		ID      uint64
		Request Request
	}
	// Commit writes the epoch's manifest. The caller then reports Committed.
	Commit struct{ Epoch *Epoch }
	// Complete notifies the workers of a commit. For DelayFetches, see wire.Complete.
	Complete struct {
		ID           uint64
		DelayFetches time.Duration
	}
	// Abort notifies the workers that an epoch failed.
	Abort struct {
		ID     uint64
		Reason string
	}
	// Settle writes a manifest that marks all output as published. The caller then reports Settled.
	Settle struct{}
	// GiveUp fails the attempt.
	GiveUp struct{ Reason string }
	// Wake asks for a Ticked event no later than At.
	Wake struct{ At time.Time }
)
