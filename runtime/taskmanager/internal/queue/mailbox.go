package queue

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/buffers"
)

// Chunks double from firstChunkBytes to chunkBytes, so a nearly empty mailbox stays small and a
// busy one rarely allocates.
const (
	chunkBytes      = 64 << 10
	firstChunkBytes = 4 << 10
)

// reuseBytes is the free space for which an empty chunk is kept.
const reuseBytes = 1 << 10

// mailbox is a FIFO queue of encoded messages.
//
// Chunks are append-only, so a snapshot captures the queue as slices without copying. Frames from
// other tasks become chunks as they are. Messages that do not fit in memory follow the chunks, in
// over. Buffers that were never shared with a snapshot or a segment are reused.
type mailbox struct {
	chunks   [][]byte // the first may be partly consumed
	own      bool     // the last chunk may be appended to; never set together with over
	tight    bool     // allocate exactly and do not pool, for mailboxes that exist in large numbers
	room     int      // capacity of the newest allocated chunk
	spare    []byte   // unused end of that chunk, if a frame was queued after it
	bytes    int      // size of all messages, including over
	position int      // see Position
	over     *Overflow
	loaded   []loadedSegment // segments that back some of the chunks
	made     []byte          // the newest allocated chunk; nil once shared
	owned    []ownedBuffer   // other unshared buffers, oldest first
}

// ownedBuffer is memory that can be reused once the messages before position end have run.
type ownedBuffer struct {
	buffer []byte
	end    int
}

// loadedSegment is a segment that was read back as a chunk. Snapshots keep referring to its file
// until the chunk is consumed.
type loadedSegment struct {
	segment *segment
	whole   []byte
}

// Bytes returns the size of the runnable messages, in memory or spilled.
func (m *mailbox) Bytes() int { return m.bytes }

// Position returns the offset of the oldest message: bytes removed minus bytes prepended.
func (m *mailbox) Position() int { return m.position }

// Chunks returns the oldest messages, encoded, up to the first spilled one. It removes nothing.
func (m *mailbox) Chunks() [][]byte { return m.chunks }

// Append copies a message to the end of the queue.
func (m *mailbox) Append(message *functions.Message) {
	size := message.Size()
	if m.over != nil {
		m.bytes += size
		m.over.tail.Append(message)
		return
	}
	if n := len(m.chunks); !m.own || n == 0 || cap(m.chunks[n-1])-len(m.chunks[n-1]) < size {
		if cap(m.spare) < size {
			m.grow(size)
		}
		m.chunks = append(m.chunks, m.spare)
		m.own, m.spare = true, nil
	}
	last := len(m.chunks) - 1
	m.chunks[last] = functions.AppendMessage(m.chunks[last], message)
	m.bytes += size
}

// grow makes spare a chunk with room for size bytes.
func (m *mailbox) grow(size int) {
	m.room = max(min(2*m.room, chunkBytes), size)
	if m.tight {
		m.spare = make([]byte, 0, m.room)
		return
	}
	m.room = max(m.room, firstChunkBytes)
	m.Own(m.made)
	m.made = buffers.Take(m.room)
	m.spare = m.made
}

// Own takes over a pooled buffer and returns it to the pool after all queued messages have run.
func (m *mailbox) Own(buffer []byte) {
	if buffer != nil && m.over == nil {
		m.owned = append(m.owned, ownedBuffer{buffer, m.End()})
	}
}

// Recycle releases the memory of the messages that Next has returned.
func (m *mailbox) Recycle() {
	done := 0
	for ; done < len(m.owned) && m.owned[done].end <= m.position; done++ {
		buffers.Put(m.owned[done].buffer)
	}
	clear(m.owned[:done])
	m.owned = m.owned[done:]
}

// share leaves all current buffers to the garbage collector, because another goroutine will read
// them.
func (m *mailbox) share() { m.made, m.owned = nil, nil }

// AppendEncoded queues a run of encoded messages without copying. The caller must not modify it.
func (m *mailbox) AppendEncoded(run []byte) {
	if len(run) == 0 {
		return
	}
	m.bytes += len(run)
	if m.over != nil {
		m.over.tail.AppendEncoded(run)
		return
	}
	if m.own {
		last := m.chunks[len(m.chunks)-1]
		m.spare = last[len(last):]
	}
	m.chunks = append(m.chunks, run)
	m.own = false
}

// Next removes the oldest message and decodes it into message, which is valid until Recycle. It
// returns false if the queue is empty or the oldest message is still on disk.
func (m *mailbox) Next(message *functions.Message) (bool, error) {
	for len(m.chunks) > 0 && len(m.chunks[0]) == 0 {
		if len(m.chunks) == 1 && m.own && cap(m.chunks[0]) >= reuseBytes {
			return false, nil // keep the chunk for later messages
		}
		m.drop()
	}
	if len(m.chunks) == 0 {
		return false, nil
	}
	n, err := functions.ParseMessage(m.chunks[0], message)
	if err != nil {
		return false, err
	}
	m.chunks[0] = m.chunks[0][n:]
	m.bytes -= n
	m.position += n
	return true, nil
}

func (m *mailbox) drop() {
	if len(m.chunks) == 1 {
		m.own = false
	}
	m.chunks[0] = nil
	m.chunks = m.chunks[1:]
}

// capture returns the queue's contents, oldest first. Later appends do not change them.
func (m *mailbox) capture() []Part {
	if m.bytes > 0 {
		m.share()
	}
	captured := make([]Part, 0, len(m.chunks))
	for _, c := range m.chunks {
		if len(c) > 0 {
			captured = append(captured, m.part(c))
		}
	}
	if m.over != nil {
		captured = m.over.Capture(captured)
	}
	return captured
}

// Shrink releases the buffers of an empty queue.
func (m *mailbox) Shrink() {
	if m.bytes == 0 && m.over == nil {
		m.chunks, m.own, m.room, m.spare = nil, false, 0, nil
		m.share()
	}
}

// part captures a chunk, by reference if a segment file holds it.
func (m *mailbox) part(chunk []byte) Part {
	for i := range m.loaded {
		l := &m.loaded[i]
		if &chunk[len(chunk)-1] == &l.whole[len(l.whole)-1] {
			l.segment.referenced = true
			return Part{segment: l.segment, skip: len(l.whole) - len(chunk)}
		}
	}
	return Part{Run: chunk[:len(chunk):len(chunk)]}
}

// prepend inserts runs of messages at the front.
func (m *mailbox) prepend(runs [][]byte) {
	for _, run := range runs {
		m.bytes += len(run)
		m.position -= len(run)
	}
	if len(m.chunks) == 0 {
		m.own = false
	}
	m.chunks = append(runs, m.chunks...)
}

// End returns the position that the next appended message will have.
func (m *mailbox) End() int { return m.position + m.bytes }

// Ready returns the size of the messages that precede the first spilled one.
func (m *mailbox) Ready() int {
	if m.over == nil {
		return m.bytes
	}
	return m.bytes - m.over.spilled - m.over.tail.bytes
}

// shed removes and returns the newest runs, keeping the oldest keep bytes. The runs count as
// spilled, and the caller must turn them into segments of over.
func (m *mailbox) shed(keep int) [][]byte {
	if m.over != nil {
		return m.over.shed()
	}
	at, kept := 0, 0
	for at < len(m.chunks) && kept < keep {
		kept += len(m.chunks[at])
		at++
	}
	if at == len(m.chunks) {
		return nil
	}
	m.share()
	m.over, m.own = &Overflow{}, false
	runs := slices.Clone(m.chunks[at:])
	clear(m.chunks[at:])
	m.chunks = m.chunks[:at]
	return m.over.count(runs)
}

// join ends an overflow that has no segments left.
func (m *mailbox) join() {
	behind := m.over.tail
	m.over = nil
	if len(behind.chunks) == 0 {
		return
	}
	m.chunks = append(m.chunks, behind.chunks...)
	m.own = behind.own
}
