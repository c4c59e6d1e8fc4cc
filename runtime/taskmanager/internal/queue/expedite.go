package queue

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/sdk/abi"
)

const (
	// passFuel is the least work that the backlog gets between two passes: about 6 ms.
	passFuel = 25_000_000
	// passFuelPerByte spaces the passes over a long queue, so they take about 1% of the time.
	passFuelPerByte = 64
	// movesPerKey limits the messages of one key that a pass moves. A request for the hot key would
	// otherwise bring the whole backlog to the front.
	movesPerKey = 8
	// requestKeys and stepKeys limit the keys that a pass selects for requests, and for the steps of
	// held requests and workflows. Steps have a low limit because they can be the backlog.
	requestKeys, stepKeys = 1024, 16
	// partKeys is the limit for the later parts of streams. There is always another one, and requests
	// wait for all that a pass moves.
	partKeys = 2
)

// expediter is the state of Queue.Expedite.
type expediter struct {
	since  uint64                // the task's work when the backlog's turn began
	moving bool                  // it is the turn of the messages that the last pass moved
	end    int                   // position after those messages
	keys   map[uint64]awaitedKey // by key hash; a collision only moves more messages
}

// awaitedKey is a key with a message that a caller waits for.
type awaitedKey struct {
	end   int // offset in the queue after its last such message
	moved int
}

// Expedite lets the messages that callers wait for overtake a backlog. work is the task's total
// work so far, in fuel. Call it between batches.
//
// The queue is FIFO as long as it empties often. Otherwise, periodic passes move awaited messages to
// the front, each with the earlier messages for its key, so every key keeps its order. Moved
// messages and the backlog take turns, so neither starves. A pass does not see spilled messages;
// AppendAwaited brings them back.
func (q *Queue) Expedite(work uint64) {
	e := &q.expediter
	if q.bytes == 0 || e.moving {
		e.since, e.moving = work, q.position < e.end
		return
	}
	if work-e.since < uint64(planted.Limit(max(passFuel, passFuelPerByte*q.Ready()), 0)) {
		return
	}
	e.since = work
	if end := e.selectKeys(q.chunks); end > 0 {
		q.moveSelected(end)
		clear(e.keys)
		e.moving = true
	}
}

// selectKeys fills e.keys, and returns the offset after the last selected message.
func (e *expediter) selectKeys(chunks [][]byte) (end int) {
	var m functions.Message
	offset, requests, steps, parts := 0, requestKeys, stepKeys, partKeys
	for _, chunk := range chunks {
		for len(chunk) > 0 {
			n, err := functions.ParseMessage(chunk, &m)
			// Next reports the error. A read confirms the migrations of other keys that precede it.
			if err != nil || m.Kind == functions.KindMigrate {
				return end
			}
			chunk, offset = chunk[n:], offset+n
			room := &requests
			if isStep(&m) {
				room = &steps
				if part := abi.PseudoHeader(m.Ext, abi.HeaderPart); part != nil && string(part) != "0" {
					room = &parts
				}
			} else if m.Kind != functions.KindRequest && m.Kind != functions.KindRead {
				continue
			}
			if e.selectKey(functions.Hash(m.Key), offset, room) {
				end = offset
			}
		}
	}
	return end
}

// selectKey selects a key's messages up to end, unless the key is new and there is no room.
func (e *expediter) selectKey(hash uint64, end int, room *int) bool {
	if _, known := e.keys[hash]; !known {
		if *room == 0 {
			return false
		}
		*room--
	}
	if e.keys == nil {
		e.keys = map[uint64]awaitedKey{}
	}
	e.keys[hash] = awaitedKey{end: end}
	return true
}

// isStep reports whether a held request or a workflow run waits for m.
func isStep(m *functions.Message) bool {
	return m.Kind != functions.KindIngress && len(m.Ext) > 0 &&
		(functions.Ext(m.Ext, tags.Link) != nil || held.Caller(m) != nil || held.ForRun(m))
}

// take reports whether the message at an offset moves, and counts it if so. Broadcast changes move
// because they are earlier messages for every key.
func (e *expediter) take(m *functions.Message, offset int) bool {
	if m.Kind == functions.KindChange {
		return true
	}
	hash := functions.Hash(m.Key)
	key := e.keys[hash]
	if offset >= key.end || key.moved == movesPerKey {
		return false
	}
	key.moved++
	e.keys[hash] = key
	return true
}

// moveSelected copies the selected messages before offset end to a new first chunk, and splits
// their chunks around them. It changes no queued bytes, because snapshots may refer to them.
func (q *Queue) moveSelected(end int) {
	var m functions.Message
	var front []byte
	chunks := make([][]byte, 1, 1+len(q.chunks)+len(q.expediter.keys))
	offset, released, marked := 0, q.Released(), q.mark-q.position
	for _, chunk := range q.chunks {
		for at := 0; at < len(chunk) && offset < end; {
			n, _ := functions.ParseMessage(chunk[at:], &m) // selectKeys has parsed it
			if q.expediter.take(&m, offset) {
				if at > 0 {
					chunks = append(chunks, chunk[:at:at])
				}
				front = append(front, chunk[at:at+n]...)
				chunk, at = chunk[at+n:], 0
				if released > 0 && offset >= released { // it now precedes released messages
					q.releasedEnd += n
				}
				if marked > 0 && offset >= marked {
					q.mark += n
				}
			} else {
				at += n
			}
			offset += n
		}
		chunks = append(chunks, chunk) // even if empty, because Append may extend the last one
	}
	chunks[0] = front
	q.chunks, q.expediter.end = chunks, q.position+len(front)
	q.share() // buffers no longer end at their recorded positions
}
