package queue

import (
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// segment is an immutable run of messages that is being spilled, is on disk or is being read back.
// Its fields belong to the task unless noted otherwise.
//
//	in memory -> being written -> durable -> requested -> loaded -> back in the queue
//	          \-> needed again before that: unwanted, unless a snapshot refers to it
type segment struct {
	store  *Store
	length int      // size of the messages, as the queue counts it
	runs   [][]byte // nil once the Spiller has released them
	target uint16   // target of one message, for error messages

	earliest  int64 // lowest event time; 0 if unknown, as in a restored segment
	loadMarks Marks // see LoadMarks

	place    checkpoint.Segment // belongs to the Spiller until durable is set
	durable  atomic.Bool        // the file is synced and place is valid
	unwanted atomic.Bool        // tells the Spiller that no file is needed

	referenced bool // a snapshot refers to the file
	restored   bool // from an earlier attempt; may hold other tasks' messages
	requested  bool // a read has been requested
	loaded     bool
	exact      bool   // data is the whole file, so snapshots may refer to a suffix of it
	data       []byte // the messages, once loaded
}

// Part is a piece of a captured queue: either a run of encoded messages or the suffix of a segment.
type Part struct {
	Run     []byte
	segment *segment
	skip    int
}

// AppendRuns appends a Part for each non-empty run.
func AppendRuns(parts []Part, runs [][]byte) []Part {
	for _, run := range runs {
		if len(run) > 0 {
			parts = append(parts, Part{Run: run[:len(run):len(run)]})
		}
	}
	return parts
}

// Spilled reports whether the part refers to a segment.
func (p *Part) Spilled() bool { return p.segment != nil }

// Pending reports whether the part refers to a segment that is not durable yet.
func (p *Part) Pending() bool { return p.segment != nil && !p.segment.durable.Load() }

// Reference returns the location of a spilled part, which must not be pending.
func (p *Part) Reference() checkpoint.Segment {
	place := p.segment.place
	place.Taken += int64(p.skip)
	return place
}

// Overflow is the newer end of a queue that has outgrown its memory: segments, followed by a tail
// in memory. The zero value is empty.
type Overflow struct {
	segments []*segment // oldest first
	spilled  int        // bytes in segments
	tail     mailbox
}

// Append adds a run of encoded messages to the tail without copying.
func (o *Overflow) Append(run []byte) { o.tail.AppendEncoded(run) }

// TailBytes returns the size of the tail.
func (o *Overflow) TailBytes() int { return o.tail.bytes }

// Drained returns the tail, and reports whether no segment precedes it.
func (o *Overflow) Drained() (tail [][]byte, ok bool) { return o.tail.chunks, len(o.segments) == 0 }

// LastTarget returns the target function of a message in the newest segment. o may be nil.
func (o *Overflow) LastTarget() (function uint16, ok bool) {
	if o == nil || len(o.segments) == 0 {
		return 0, false
	}
	return o.segments[len(o.segments)-1].target, true
}

// shed removes and returns the tail, which then counts as spilled.
func (o *Overflow) shed() [][]byte {
	runs := o.tail.chunks
	o.tail = mailbox{}
	return o.count(runs)
}

// count counts runs as spilled.
func (o *Overflow) count(runs [][]byte) [][]byte {
	for _, run := range runs {
		o.spilled += len(run)
	}
	return runs
}

// Capture appends the overflow's contents to parts, oldest first.
func (o *Overflow) Capture(parts []Part) []Part {
	for _, s := range o.segments {
		s.referenced = true
		parts = append(parts, Part{segment: s})
	}
	return AppendRuns(parts, o.tail.chunks)
}

// take removes the oldest segment if its messages are in memory. Otherwise it requests a read and
// returns false.
func (o *Overflow) take(s *Spiller) (runs [][]byte, taken *segment, back bool) {
	taken = o.segments[0]
	switch {
	case taken.runs != nil: // still in memory
		runs = taken.runs
		if !taken.referenced {
			taken.unwanted.Store(true)
		}
	case taken.loaded:
		if len(taken.data) > 0 {
			runs = [][]byte{taken.data}
		}
	case taken.requested:
		return nil, nil, false
	default:
		taken.requested = true
		s.read.Put(taken)
		return nil, nil, false
	}
	o.segments[0] = nil
	o.segments = o.segments[1:]
	o.spilled -= taken.length
	return runs, taken, true
}

// filterRestored keeps, in place, the messages of a restored segment that belong to the key groups
// in [from, to).
func filterRestored(body []byte, from, to functions.KeyGroup, groups int) ([]byte, error) {
	kept := body[:0]
	var m functions.Message
	for len(body) > 0 {
		n, err := functions.ParseMessage(body, &m)
		if err != nil {
			return nil, err
		}
		if group := functions.GroupOf(functions.Hash(m.Key), groups); from <= group && group < to {
			ForgetCaller(&m)
			kept = append(kept, body[:n]...)
		}
		body = body[n:]
	}
	return kept, nil
}

// ForgetCaller clears the correlation ID of a restored request or read. Its caller was told that
// the attempt ended, and the ID may have been reused.
func ForgetCaller(m *functions.Message) {
	if m.Kind == functions.KindRequest || m.Kind == functions.KindRead {
		clear(functions.Ext(m.Ext, functions.TagCorrelation))
	}
}
