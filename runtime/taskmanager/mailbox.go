package taskmanager

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/buffers"
)

// chunkBytes is the size of a mailbox chunk, large enough that allocating one costs nothing per message. The first ones are
// smaller, so that a task with one waiting message holds little.
const (
	chunkBytes      = 64 << 10
	firstChunkBytes = 4 << 10
)

// reuseBytes is the room in an empty chunk that is worth keeping it for.
const reuseBytes = 1 << 10

// mailbox is a task's queue of messages in bytes, oldest first. Chunks are only ever appended to, so that a snapshot
// captures the queue as slices, without a copy. Whole frames of other tasks become chunks as they are. What does not fit
// into memory lies behind the chunks, in over. Memory that nobody else has seen is used again, see recycle.
type mailbox struct {
	chunks [][]byte // the first may have been read in part; the last is written to when own
	own    bool     // the last chunk is ours to append to; never with over
	tight  bool     // its chunks begin as small as its messages, and are not used again: there are very many such mailboxes
	room   int      // of the chunk that was made last
	spare  []byte   // what is free of that, when another one has come behind it
	bytes  int      // of all that waits, over included
	place  int      // of the oldest message: the bytes that were taken off, less those that were put ahead
	over   *overflow
	loaded []loadedSegment // that chunks are made of
	made   []byte          // the chunk that was made last, whole; nil when somebody else has seen it
	owned  []ownedBuffer   // other memory of chunks that nobody else has seen, the oldest first
}

// ownedBuffer is memory that is done with when the messages up to a place have run.
type ownedBuffer struct {
	buffer []byte
	end    int
}

// loadedSegment is a segment that has become a chunk: until that is read, snapshots refer to the file.
type loadedSegment struct {
	segment *segment
	whole   []byte
}

// append adds one message.
func (m *mailbox) append(message *functions.Message) {
	size := message.Size()
	if m.over != nil {
		m.bytes += size
		m.over.behind.append(message)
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
	m.hold(m.made)
	m.made = buffers.Take(m.room)
	m.spare = m.made
}

// hold keeps memory that nobody else sees until all that is queued has run.
func (m *mailbox) hold(buffer []byte) {
	if buffer != nil && m.over == nil {
		m.owned = append(m.owned, ownedBuffer{buffer, m.end()})
	}
}

// recycle gives back the memory of messages that next has handed out: no view of one is used behind it.
func (m *mailbox) recycle() {
	done := 0
	for ; done < len(m.owned) && m.owned[done].end <= m.place; done++ {
		buffers.Put(m.owned[done].buffer)
	}
	clear(m.owned[:done])
	m.owned = m.owned[done:]
}

// share leaves all memory to the collector, since somebody else gets views of it.
func (m *mailbox) share() { m.made, m.owned = nil, nil }

// add takes a run of encoded messages over; the caller never writes to it again.
func (m *mailbox) add(run []byte) {
	if len(run) == 0 {
		return
	}
	m.bytes += len(run)
	if m.over != nil {
		m.over.behind.add(run)
		return
	}
	if m.own {
		last := m.chunks[len(m.chunks)-1]
		m.spare = last[len(last):]
	}
	m.chunks = append(m.chunks, run)
	m.own = false
}

// next reads the oldest message into message, as a view that is valid until recycle, and takes it off the queue. It finds none also
// when the oldest are in a segment that has not come back yet.
func (m *mailbox) next(message *functions.Message) (bool, error) {
	for len(m.chunks) > 0 && len(m.chunks[0]) == 0 {
		if len(m.chunks) == 1 && m.own && cap(m.chunks[0]) >= reuseBytes {
			return false, nil // there is room for what comes next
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
	m.place += n
	return true, nil
}

func (m *mailbox) drop() {
	if len(m.chunks) == 1 {
		m.own = false
	}
	m.chunks[0] = nil
	m.chunks = m.chunks[1:]
}

// capture returns what is queued, oldest first: slices that later appends do not change, and segments.
func (m *mailbox) capture() []part {
	if m.bytes > 0 {
		m.share()
	}
	captured := make([]part, 0, len(m.chunks))
	for _, c := range m.chunks {
		if len(c) > 0 {
			captured = append(captured, m.part(c))
		}
	}
	if m.over != nil {
		captured = m.over.capture(captured)
	}
	return captured
}

// rest gives up the room in an empty chunk.
func (m *mailbox) rest() {
	if m.bytes == 0 && m.over == nil {
		m.chunks, m.own, m.room, m.spare = nil, false, 0, nil
		m.share()
	}
}

// part is a chunk as a snapshot has it: by reference when a file holds it.
func (m *mailbox) part(chunk []byte) part {
	for i := range m.loaded {
		l := &m.loaded[i]
		if &chunk[len(chunk)-1] == &l.whole[len(l.whole)-1] {
			l.segment.named = true
			return part{segment: l.segment, skip: len(l.whole) - len(chunk)}
		}
	}
	return part{run: chunk[:len(chunk):len(chunk)]}
}

// prepend puts runs of messages ahead of everything queued, in their order.
func (m *mailbox) prepend(runs [][]byte) {
	for _, run := range runs {
		m.bytes += len(run)
		m.place -= len(run)
	}
	if len(m.chunks) == 0 {
		m.own = false
	}
	m.chunks = append(runs, m.chunks...)
}

// end is the place of the next message that is appended.
func (m *mailbox) end() int { return m.place + m.bytes }

// head is how many bytes wait ahead of what has been moved out of memory.
func (m *mailbox) head() int {
	if m.over == nil {
		return m.bytes
	}
	return m.bytes - m.over.away - m.over.behind.bytes
}

// shed takes the youngest runs out of memory, all but keep bytes of the oldest. They still count as waiting, in away,
// and are to be put into segments of over.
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
	m.over, m.own = &overflow{}, false
	runs := slices.Clone(m.chunks[at:])
	clear(m.chunks[at:])
	m.chunks = m.chunks[:at]
	return m.over.count(runs)
}

// join ends an overflow whose segments have all come back: what is behind them follows.
func (m *mailbox) join() {
	behind := m.over.behind
	m.over = nil
	if len(behind.chunks) == 0 {
		return
	}
	m.chunks = append(m.chunks, behind.chunks...)
	m.own = behind.own
}
