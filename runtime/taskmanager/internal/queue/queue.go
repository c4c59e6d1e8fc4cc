// Package queue holds the messages that wait to run in one task.
//
// A Queue keeps messages in arrival order for each key, and lets requests overtake a backlog. It
// parks the addresses whose invocation failed, and spills to segment files when it outgrows its
// memory. A Store tracks one task's segments, and its Spiller does the file I/O. Everything except
// the Spiller belongs to the task's goroutine.
package queue

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// IngressLimit is the queue size at which a task stops polling its ingresses. It leaves room for
	// several batches, so batches stay full and a cycle between functions cannot starve the ingress,
	// while a snapshot has little to write.
	IngressLimit = 256 << 10
	// creditLimit is the queue size at which a task stops granting credit to other tasks.
	creditLimit = 4 << 20
)

// Queue is a task's input queue: a mailbox of runnable messages, and the parked addresses.
type Queue struct {
	mailbox
	parked parking
	timers dueTimers
	store  *Store

	Stamps bool // parked messages get the stamp inputlog.Detained

	expediter expediter

	releasedEnd int // position after the last message that Release returned to the mailbox
	nextRelease int // position to reach before Release returns more
	awaitedEnd  int // position after the last message of AppendAwaited that must be in memory
	mark        int // see Mark
	migratedEnd int // position after the last message of AppendMigration
	orderedEnd  int // see HoldOrdered
	releases    int // see Releases
	adopted     int // upper bound on the bytes left in segments of earlier attempts

	heldPosition, heldEnd int // see HeldProgress
}

// New returns an empty queue that spills to store.
func New(store *Store) *Queue { return &Queue{store: store} }

// Capture returns all messages for a snapshot, parked ones first.
func (q *Queue) Capture() []Part {
	parts := append(q.parked.capture(), q.capture()...)
	if q.HasTimers() {
		return q.timers.omitCancelled(parts)
	}
	return parts
}

// Congested reports whether other tasks must be denied credit. Released messages count as parked,
// because they may fail again.
func (q *Queue) Congested() bool {
	return q.bytes > creditLimit || q.parked.bytes+q.Released() > ParkedLimit
}

// AppendAwaited appends a message that a caller waits for. Unless the queue exceeds limit bytes, the
// message and all earlier ones then stay in memory or return to it, so that Expedite can find those
// for its key.
func (q *Queue) AppendAwaited(m *functions.Message, limit int) {
	fits := q.bytes <= min(limit, awaitedFactor*q.store.limits.Memory)
	q.Append(m)
	if fits {
		q.awaitedEnd = q.End()
	}
}

// Jammed reports whether so much is parked that the spilled messages stay where they are.
func (q *Queue) Jammed() bool { return q.parked.bytes+q.Released() >= ParkedLimit }

// AppendReady queues a message before the spilled ones.
func (q *Queue) AppendReady(m *functions.Message) {
	if q.over == nil {
		q.Append(m)
		return
	}
	for _, end := range []*int{&q.awaitedEnd, &q.mark, &q.migratedEnd, &q.orderedEnd} {
		if *end > q.position+q.Ready() {
			*end += m.Size()
		}
	}
	q.chunks, q.bytes = append(q.chunks, functions.AppendMessage(nil, m)), q.bytes+m.Size()
}

// pinned returns the size of the oldest messages that do not spill or count toward the memory limit.
func (q *Queue) pinned() int { return max(q.Released(), q.awaitedEnd-q.position) }

// Mark notes the messages that are queued now, for ReachedMark.
func (q *Queue) Mark() { q.mark = q.End() }

// ReachedMark reports whether the messages that Mark noted have left the queue.
func (q *Queue) ReachedMark() bool { return q.position >= q.mark || q.bytes == 0 }

// AppendMigration appends the next step of a migration.
func (q *Queue) AppendMigration(m *functions.Message) {
	q.Append(m)
	q.migratedEnd = q.End()
}

// Migrating reports whether a message of AppendMigration is still queued.
func (q *Queue) Migrating() bool { return q.position < q.migratedEnd && q.bytes > 0 }

// Restore appends a message from a checkpoint. If it may have been parked, it and all earlier
// messages count as released, so that timers cannot overtake them.
func (q *Queue) Restore(m *functions.Message, parked bool) {
	q.timers.note(m)
	q.Append(m)
	if parked && q.over == nil {
		q.releasedEnd = q.End()
	}
}

// Adopt appends this task's share of a segment from a checkpoint, without reading the file. It
// reports whether the segment overlaps the task's key groups.
func (q *Queue) Adopt(place checkpoint.Segment) bool {
	from, to := functions.Range(q.store.id, q.store.groups, q.store.tasks)
	place.From, place.To = max(place.From, functions.KeyGroup(from)), min(place.To, functions.KeyGroup(to))
	if place.From >= place.To {
		return false
	}
	m := &q.mailbox
	if m.over == nil {
		m.over, m.own = &Overflow{}, false
	}
	q.store.write(m.over, m.over.shed(), true, q.store.id) // earlier messages must precede the segment
	s := &segment{store: q.store, length: int(place.File.Length - place.Taken), place: place, referenced: true, restored: true, loadMarks: unknownMarks}
	s.durable.Store(true)
	m.over.segments = append(m.over.segments, s)
	m.over.spilled += s.length
	m.bytes += s.length
	q.adopted += s.length
	return true
}

// Spill moves excess messages to segments and brings back those that are needed next. It reports
// whether any came back. Released messages stay in memory, because Restore cannot recognize them in
// a segment.
func (q *Queue) Spill() bool {
	m, limits, pinned := &q.mailbox, &q.store.limits, q.pinned()
	if m.over == nil && m.bytes-pinned > limits.Memory || m.over != nil && m.over.tail.bytes >= limits.Segment {
		if runs := m.shed(pinned + limits.keep); len(runs) > 0 {
			q.store.write(m.over, runs, false, q.store.id)
		}
	}
	return (m.over != nil || len(m.loaded) > 0) && q.refill()
}

// refill moves the oldest segments back to the mailbox. It pauses while parked messages are at
// their limit, since the loaded messages might be parked too.
func (q *Queue) refill() (progress bool) {
	m, limits := &q.mailbox, &q.store.limits
	q.forgetLoaded()
	for m.over != nil && m.Ready() < max(limits.Segment, q.awaitedEnd-q.position) && q.parked.bytes < ParkedLimit {
		if len(m.over.segments) == 0 {
			m.join()
			break
		}
		runs, s, back := m.over.take(q.store.spiller)
		if !back {
			break
		}
		progress = true
		m.bytes -= s.length
		for _, run := range runs {
			m.bytes += len(run)
		}
		if s.exact && len(s.data) > 0 {
			m.loaded = append(m.loaded, loadedSegment{segment: s, whole: s.data})
		}
		m.chunks = append(m.chunks, runs...)
	}
	return progress
}

// forgetLoaded drops the loaded segments whose messages have all been consumed.
func (q *Queue) forgetLoaded() {
	m := &q.mailbox
	kept := m.loaded[:0]
	for _, l := range m.loaded {
		alive := false
		for _, c := range m.chunks {
			alive = alive || len(c) > 0 && &c[len(c)-1] == &l.whole[len(l.whole)-1]
		}
		if alive {
			kept = append(kept, l)
		} else {
			q.store.discard(l.segment)
		}
	}
	clear(m.loaded[len(kept):])
	m.loaded = kept
}

// DiskLimit returns the task's limit on spilled bytes, and whether the queue and the given spilled
// output exceed it. Adopted segments do not count, because they were within the limits of the tasks
// that wrote them.
func (q *Queue) DiskLimit(output int) (limit int64, exceeded bool) {
	spilled := output
	if q.over != nil {
		spilled += q.over.spilled
	}
	q.adopted = min(q.adopted, spilled)
	limit = q.store.limits.disk + int64(q.adopted)
	return limit, int64(spilled) > limit
}

// LastSpilled returns the target function of a recently spilled message, if there is one.
func (q *Queue) LastSpilled() (function uint16, ok bool) { return q.over.LastTarget() }
