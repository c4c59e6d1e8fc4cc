// Package snapshot assembles the snapshots of a worker's tasks into epochs, writes them to
// checkpoint files and reads them back.
//
// The Tracker does the bookkeeping and no I/O. The Writer and Files define the sections of a file.
package snapshot

import (
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Snapshot is one task's part of an epoch. It is immutable once the task hands it to the worker.
type Snapshot struct {
	Task         int
	Trigger      uint64
	Final        bool
	Paused       bool // the task runs no message before the next barrier
	Done         bool // all ingresses have reached their end
	Delayed      bool // the state holds delayed messages
	Positions    []router.Position
	Unsettled    []string // ingresses with an unresolved start offset
	Settled      []string // resolved ingresses that have no partition in this task
	Unresolved   string   // a time-dependent ingress whose offsets are unresolved, or ""
	Delta        statestore.Sealed
	Mailbox      []queue.Part
	Recorded     [][]byte     // messages in flight to this task
	Queued       []queue.Part // messages that wait for credit
	OverShare    share.Excess
	Stored       wire.Stored
	Quiet        *wire.Quiet // nil if the task must not sleep
	Output       output.Sealed
	DelayFetches time.Duration     // see wire.Acknowledge
	Links        []functions.Trace // sampled invocations that wrote to the outboxes
	Began        time.Time         // start of the seal
	Sealing      time.Duration     // duration of the seal
	Progress     *wire.Progress    // nil in a job without event time
	Loads        checkpoint.Loads  // of the awaited ingresses
	Overdue      loading.Overdue
	Cursors      inputlog.Cursors
	Totals       checkpoint.Totals   // since the previous seal
	Warnings     checkpoint.Warnings // since the previous seal
	PausedRuns   int64               // change since the previous seal
	Code         runcode.Counts      // likewise
	PagedMaps    bool                // see wire.Acknowledge
	Transfers    bool                // see wire.Acknowledge.WindowTransfers
	Reported     map[string]int64    // wire.Acknowledge.Differences
}

// idle reports whether the task has no input left and no pending message.
func (s *Snapshot) idle() bool {
	return s.Done && !s.Delayed && len(s.Mailbox) == 0 && len(s.Recorded) == 0 && len(s.Queued) == 0
}

// Cut identifies one worker's part of an epoch by a file name, which is unique.
type Cut struct {
	File    string
	Number  uint64 // of the manifest
	Trigger uint64 // 0 for an epoch of an earlier attempt
}

// CutOf returns the cut from which an attempt starts. Any file of the epoch identifies it.
func CutOf(m *checkpoint.Manifest) Cut {
	if len(m.Snapshots) == 0 {
		return Cut{}
	}
	return Cut{File: m.Snapshots[0].Name, Number: m.Snapshots[0].Number}
}
