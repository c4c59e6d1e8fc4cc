package cdc

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/internal/feed"
)

// maxBatchBytes ends a batch of wide rows early. With the queue's length, it bounds the memory.
const maxBatchBytes = 256 << 10

// output collects messages in batches for the task, each with the position after it.
type output struct {
	queue     *feed.Queue
	partition router.Partition
	tables    []string
	maxBytes  int

	sent    position // after the last batch; a new session resumes here
	revised bool     // sent has notes about the server that no batch has had yet
	offset  int64

	text     []byte
	messages []message

	backlogRead bool // the next batch has the last change before ingress.backlogEnd, or follows it

	// These belong to the task's goroutine.
	load          router.Load
	backlogPolled bool
}

// span is a part of output.text.
type span struct{ from, to int }

func (s span) in(text []byte) []byte { return text[s.from:s.to:s.to] }

type message struct {
	key, value span
	cursor     span // the row's key in the form of position.Cursor, if its table is being copied
	place      place
	time       int64
	invalid    error
}

func newOutput(spec *functions.Ingress, start router.Position, at position) *output {
	o := &output{queue: feed.NewQueue(), partition: start.Partition, tables: tablesOf(spec.Settings), maxBytes: spec.Invalid.MaxBytes, sent: at, offset: start.Offset}
	o.load.Done = at.loaded(o.tables)
	return o
}

// add encodes an event. A place of zero marks a row of a scan, which advances the cursor instead.
func (o *output) add(r *relation, e *event, at place) {
	m := message{place: at, time: e.origin.time, invalid: e.invalid}
	m.value = o.extend(r.appendEvent(o.text, e))
	if row := e.row(); row != nil {
		m.key = o.extend(r.appendKey(o.text, row))
		if r.copying {
			m.cursor = o.extend(r.appendCursor(o.text, row))
		}
	}
	o.messages = append(o.messages, m)
}

func (o *output) extend(text []byte) span {
	s := span{len(o.text), len(text)}
	o.text = text
	return s
}

func (o *output) full() bool {
	return len(o.messages) >= feed.BatchRecords || len(o.text) >= maxBatchBytes
}

func (o *output) discard() {
	o.text, o.messages = o.text[:0], o.messages[:0]
	if cap(o.text) > 4*maxBatchBytes {
		o.text = nil
	}
}

// send hands the messages to the task, and makes end the position. remaining estimates the unread
// records. While the queue is full, it calls waiting every second.
func (o *output) send(ctx context.Context, end position, remaining int64, waiting func()) error {
	if err := ctx.Err(); err != nil { // an earlier batch may have been dropped
		return err
	}
	text, messages, start, first := bytes.Clone(o.text), slices.Clone(o.messages), o.sent, o.offset
	o.discard()
	o.sent, o.revised, o.offset = end, false, first+int64(len(messages))
	batch := &feed.Batch{Records: make([]router.Record, 0, len(messages)), HighWater: o.offset + remaining}
	for i := range messages {
		m := &messages[i]
		r := router.Record{Value: m.value.in(text), Time: m.time, Offset: first + int64(i)}
		if m.key != (span{}) {
			r.Key = m.key.in(text)
		}
		r.Oversized = len(r.Value) > o.maxBytes
		batch.Add(r, m.invalid)
	}
	endsBacklog := o.backlogRead
	batch.After = func(n int) router.Position {
		at := start
		switch {
		case n == len(messages):
			at, o.backlogPolled = end, endsBacklog
		case messages[n-1].place == place{}:
			at.Cursor = messages[n-1].cursor.in(text)
		default:
			at.place = messages[n-1].place
		}
		if !o.load.Done {
			o.load = router.Load{Done: at.loaded(o.tables), Remaining: remaining + int64(len(messages)-n)}
		}
		return router.Position{Partition: o.partition, Offset: first + int64(n), LeaderEpoch: -1, State: at.encode()}
	}
	o.queue.Offer(ctx, batch, time.Second, waiting)
	return ctx.Err()
}
