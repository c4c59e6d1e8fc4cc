// Package inputlog stores the input that no source can deliver again, so that a restore can replay it.
//
// A task adds each request and record to a [Buffer] when it accepts it, and the buffer is part of the
// task's next snapshot. Manifests list those files, and the JobManager merges and expires them. The log
// only grows at its end: a restore does not rewind it, and replayed input is not added again. So
// every restore point lacks exactly the entries after its checkpoint, and those of its own unfinished
// replay. A restore copies these to the files of a [Replay], which the tasks then read.
package inputlog

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

var le = binary.LittleEndian

// Kind is the type of an entry. Its number is stored.
type Kind uint8

const (
	Request Kind = iota + 1
	Record
	Notice  // a request that runs no function; it is replayed, but not counted
	Command // an operator's change, which is counted but not replayed, and has no message
	// Failure and Duplicate report that an earlier request had no effect. Value is its tags.Origin.
	Failure
	Duplicate
	Timer // has fired; see SetTimer
	// Unfinished reports that a message has failed, and Finished that it runs again. Value is its identity,
	// or a Stop.
	// Finished with a call's token reports the end of a call in Replay.Unfinished. With the flag Known, it
	// reports that an operator has completed or dropped a call; with Failed too, the result was no success.
	Unfinished
	Finished
	// Progress has in After how far partitions were read between Accepted and Message.Time. With the flag Known, a
	// replay needs those times for workflow runs.
	Progress
	// Watermark has fired event-time timers. Message.Time is the job's watermark, and Value identifies the
	// settings that gave records their times.
	Watermark
	Result // a service call has ended; see SetResult
	// Reopened reports that a replay may send a call that had no effect at first. Its outcome is then
	// unknown, unless a Result follows. It has a Result's message.
	Reopened
)

// Flags are properties of an entry. Their bits are stored.
type Flags uint8

const (
	Idle      Flags = 1 << iota // no service call of its key was pending
	Removed                     // its message was erased or left out
	Failed                      // in a replay: the request failed at first
	NoKey                       // see router.Rejected
	Final                       // likewise
	Oversized                   // see router.Record
	Known                       // see Outcome
	Cancelled                   // likewise
)

// Entry is one item of the log. Its bytes belong to its buffer or file.
//
//	u64 checkpoint, i64 accepted, u8 kind, u8 flags, u16 length of Source, u32 length of After,
//	Source, After, Message
type Entry struct {
	Checkpoint uint64 // that committed it
	Accepted   int64  // Unix milliseconds
	Kind       Kind
	Flags      Flags
	Source     []byte            // the ID of a record's ingress, or the item of Job.OmitRequests that left a request out
	After      []byte            // see AppendOffset
	Message    functions.Message // for a record, see SetRecord
}

const headerBytes = 24

func (e *Entry) append(b []byte) []byte {
	b = le.AppendUint64(le.AppendUint64(b, e.Checkpoint), uint64(e.Accepted))
	b = le.AppendUint32(le.AppendUint16(append(b, byte(e.Kind), byte(e.Flags)), uint16(len(e.Source))), uint32(len(e.After)))
	return functions.AppendMessage(append(append(b, e.Source...), e.After...), &e.Message)
}

var errEntry = fmt.Errorf("an entry of the kept input is %w", checkpoint.ErrDamaged)

// parse reads the first entry of b, and returns the rest.
func (e *Entry) parse(b []byte) ([]byte, error) {
	if len(b) < headerBytes {
		return nil, errEntry
	}
	after := headerBytes + int(le.Uint16(b[18:]))
	message := after + int(le.Uint32(b[20:]))
	if message > len(b) {
		return nil, errEntry
	}
	e.Checkpoint, e.Accepted, e.Kind, e.Flags = le.Uint64(b), int64(le.Uint64(b[8:])), Kind(b[16]), Flags(b[17])
	e.Source, e.After = b[headerBytes:after], b[after:message]
	n, err := functions.ParseMessage(b[message:], &e.Message)
	if err != nil {
		return nil, errEntry
	}
	return b[message+n:], nil
}

// CatchUpFlag returns the flag that marks an entry from a catch-up. It is one that its kind does not use.
func (e *Entry) CatchUpFlag() Flags {
	if e.Kind == Record {
		return Known
	}
	return Final
}

// Counted reports whether users count the entry as input.
func (e *Entry) Counted() bool { return e.Kind == Request || e.Kind == Record }

// Shared reports whether every task takes the entry in a replay.
func (e *Entry) Shared() bool { return e.Kind == Progress || e.Kind == Watermark }

// Remove deletes the entry's message. The entry stays, because cursors and counts depend on it.
func (e *Entry) Remove() { e.Flags, e.Message = Removed, functions.Message{} }

// IsFor reports whether any function and handler that received the entry match.
func (e *Entry) IsFor(match func(function uint16, handler, key []byte) bool) bool {
	m := &e.Message
	if e.Kind != Record {
		return len(m.Key) > 0 && match(m.Target, abi.PseudoHeader(m.Ext, abi.HeaderHandler), m.Key)
	}
	for _, target := range functions.Exts(m.SenderKey) {
		if handler, rest, _ := functions.SplitHeader(target); len(rest) >= 2 && match(le.Uint16(rest), handler, slices.Concat(rest[2:], m.Key)) {
			return true
		}
	}
	return false
}

// AppendOffset adds to Entry.After that the task had read a partition up to an offset.
func AppendOffset(after []byte, p router.Partition, offset int64) []byte {
	return abi.AppendHeader(after, p.Ingress, append(le.AppendUint64(le.AppendUint32(nil, uint32(p.ID)), uint64(offset)), p.Topic...))
}

// Offsets yields what AppendOffset has added.
func (e *Entry) Offsets(yield func(router.Partition, int64) bool) {
	for _, item := range functions.Exts(e.After) {
		ingress, b, _ := functions.SplitHeader(item)
		if len(b) < 12 || !yield(router.Partition{Ingress: string(ingress), Topic: string(b[12:]), ID: int32(le.Uint32(b))}, int64(le.Uint64(b[4:]))) {
			return
		}
	}
}
