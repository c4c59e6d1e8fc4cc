package queue

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// defaultSpillMemory is the memory for a task's queue, and again for its output to other tasks.
	// Backpressure starts far below it, so only bursts spill.
	defaultSpillMemory = 32 << 20
	// defaultSpillDisk limits a task's spilled messages. Only a cycle of functions that produces
	// more messages than it consumes should reach it.
	defaultSpillDisk = 16 << 30
	// segmentBytes is large enough to amortize two syncs per segment.
	segmentBytes = 4 << 20
	// 1/spillShare of the memory limit stays in memory when a queue spills, so the task has work
	// while the next segment is read. It also bounds the segment size.
	spillShare = 4
	// writingFactor times the memory limit may await writing before the task stops running
	// messages, so that a slow disk cannot exhaust the memory.
	writingFactor = 2
	// awaitedFactor times the memory limit may stay in memory for a caller who waits. By default,
	// a task refuses requests before its queue reaches that size.
	awaitedFactor = 4
)

// Limits are a task's spill thresholds, in bytes.
type Limits struct {
	Memory  int // spilling starts above this size
	Segment int // size of a full segment
	Channel int // output that one channel keeps in memory when it spills

	keep    int // messages that a Queue keeps in memory when it spills
	writing int
	disk    int64
}

// NewLimits derives the thresholds from a memory and a disk limit. Zero selects the default.
func NewLimits(memory int, disk int64) Limits {
	if memory == 0 {
		memory = planted.Limit(defaultSpillMemory, 100)
	}
	if disk == 0 {
		disk = defaultSpillDisk
	}
	return Limits{
		Memory: memory, keep: memory / spillShare, Segment: min(segmentBytes, memory/spillShare), writing: writingFactor * memory,
		Channel: min(wire.Window, memory/spillShare), disk: disk,
	}
}

// Store tracks the segments of one task, for both its Queue and its output to other tasks.
type Store struct {
	// Mark, if set, is the mark of package loading for the messages in restored segments. Set it before
	// the first one is adopted.
	Mark string

	spiller           *Spiller
	limits            Limits
	id, tasks, groups int
	notify            func(*Event)
	writing           int // bytes that the Spiller has not released
}

// NewStore returns the store of task id in a job with the given numbers of tasks and key groups.
// The Spiller calls notify from its goroutines, and the task must pass each event to Handle.
func NewStore(spiller *Spiller, limits Limits, id, tasks, groups int, notify func(*Event)) *Store {
	return &Store{spiller: spiller, limits: limits, id: id, tasks: tasks, groups: groups, notify: notify}
}

// Event reports that the Spiller has finished writing or reading a segment.
type Event struct {
	segment *segment
	loaded  bool // a read, which produced the fields below
	exact   bool
	data    []byte
}

// Handle applies an event on the task's goroutine.
func (st *Store) Handle(e *Event) {
	s := e.segment
	if e.loaded {
		s.loaded, s.exact, s.data = true, e.exact, e.data
		return
	}
	for _, run := range s.runs {
		st.writing -= len(run)
	}
	s.runs = nil
	if s.unwanted.Load() && s.durable.Load() {
		st.discard(s) // the task took it back during the write
	}
}

// Limits returns the spill thresholds.
func (st *Store) Limits() *Limits { return &st.limits }

// Flush spills the whole tail of o, whose messages are for task to, and returns its size.
func (st *Store) Flush(o *Overflow, to int) int {
	size := o.TailBytes()
	st.write(o, o.shed(), true, to)
	return size
}

// Take removes the oldest segment of o and returns its messages and size. If they are not in
// memory, it starts a read and returns false.
func (st *Store) Take(o *Overflow) (runs [][]byte, size int, ok bool) {
	runs, s, ok := o.take(st.spiller)
	if !ok {
		return nil, 0, false
	}
	if s.loaded {
		st.discard(s)
	}
	return runs, s.length, true
}

// write turns runs of messages for task to into segments of o. A remainder becomes a short segment
// if all is set, and returns to the tail otherwise.
func (st *Store) write(o *Overflow, runs [][]byte, all bool, to int) {
	from, until := functions.Range(to, st.groups, st.tasks)
	start, size := 0, 0
	for i, run := range runs {
		if size += len(run); size < st.limits.Segment && !(all && i == len(runs)-1) {
			continue
		}
		s := &segment{store: st, length: size, runs: runs[start : i+1 : i+1]}
		parts := AppendRuns(nil, s.runs)
		s.earliest, s.loadMarks = Earliest(parts, 0), LoadMarks(parts)
		s.place.From, s.place.To = functions.KeyGroup(from), functions.KeyGroup(until)
		var message functions.Message
		if _, err := functions.ParseMessage(run, &message); err == nil {
			s.target = message.Target
		}
		o.segments = append(o.segments, s)
		st.writing += size
		st.spiller.write.Put(s)
		start, size = i+1, 0
	}
	for _, run := range runs[start:] {
		o.spilled -= len(run)
		o.tail.AppendEncoded(run)
	}
}

// discard deletes a segment's file, unless a snapshot refers to it.
func (st *Store) discard(s *segment) {
	if !s.referenced {
		st.spiller.write.Put(s)
	}
}

// Stalled reports whether so much data awaits writing that the task must stop running messages.
func (st *Store) Stalled() bool { return st.writing > st.limits.writing }
