package taskmanager

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/buffers"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/internal/stacktrace"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

// outboxes collects an epoch's exactly-once output, by cluster, in chunks that are never moved.
type outboxes struct {
	chunks [][][]byte
	bytes  int // of the epoch
}

func newOutboxes(clusters int) outboxes { return outboxes{chunks: make([][][]byte, clusters)} }

// room is where the next record for a cluster is to be written, which has that size.
func (o *outboxes) room(cluster, size int) []byte {
	o.bytes += size
	return roomIn(&o.chunks[cluster], size)
}

// take returns the epoch's output and starts the next epoch's.
func (o *outboxes) take() [][][]byte {
	taken := o.chunks
	o.bytes = 0
	o.chunks = make([][][]byte, len(taken))
	return taken
}

// roomIn adds so many bytes to the last of chunks, or to a new one, and returns them.
func roomIn(chunks *[][]byte, size int) []byte {
	n := len(*chunks)
	if n == 0 || cap((*chunks)[n-1])-len((*chunks)[n-1]) < size {
		*chunks = append(*chunks, buffers.Take(max(nextChunk(*chunks), size)))
		n++
	}
	last := &(*chunks)[n-1]
	from := len(*last)
	*last = (*last)[:from+size]
	return (*last)[from:]
}

// nextChunk grows chunks from 4 KiB, so that an epoch with one record is small, to chunkBytes.
func nextChunk(chunks [][]byte) int {
	if len(chunks) == 0 {
		return firstChunkBytes
	}
	return min(2*cap(chunks[len(chunks)-1]), chunkBytes)
}

// unacked is at-least-once output: sent without waiting for an epoch, and kept until the broker has it, so that a snapshot can hold what is
// still on its way.
type unacked struct {
	open  []*sending // per cluster, being filled
	sent  [][]*sending
	bytes int // of all
}

// sending is one batch of at-least-once output.
type sending struct {
	cluster  int
	batch    [][]byte
	bytes    int
	captured bool // a snapshot holds it, and may still be reading its chunks
}

func newUnacked(clusters int) unacked {
	return unacked{open: make([]*sending, clusters), sent: make([][]*sending, clusters)}
}

// room is as that of outboxes.
func (u *unacked) room(cluster, size int) []byte {
	if u.open[cluster] == nil {
		u.open[cluster] = &sending{cluster: cluster}
	}
	s := u.open[cluster]
	s.bytes += size
	u.bytes += size
	return roomIn(&s.batch, size)
}

// flush hands what was collected in this turn to the brokers.
func (u *unacked) flush(t *task) {
	for cluster, s := range u.open {
		if s == nil {
			continue
		}
		u.open[cluster] = nil
		u.sent[cluster] = append(u.sent[cluster], s)
		t.transmit(s)
	}
}

// transmit sends a batch; the egress calls back from its own goroutines, chunk by chunk.
func (t *task) transmit(s *sending) {
	var left atomic.Int64
	left.Store(int64(len(s.batch)))
	t.worker.unsent.add()
	published := t.tracer.Publish()
	for _, chunk := range s.batch {
		t.scope.Plan.Clusters[s.cluster].Egress.Send(chunk, func(err error) {
			if err != nil {
				t.worker.fail(fmt.Errorf("send at-least-once output: %w", err))
				return
			}
			if left.Add(-1) != 0 {
				return
			}
			published()
			t.commands.Put(command{acked: s})
			if w := t.worker; w.unsent.done() && w.ending.Load() {
				w.events.Put(func() error { w.reportFinished(); return nil })
			}
		})
	}
}

func (u *unacked) remove(s *sending) {
	list := u.sent[s.cluster]
	for i := range list {
		if list[i] == s {
			u.bytes -= s.bytes
			u.sent[s.cluster] = slices.Delete(list, i, i+1)
			if !s.captured {
				recycle(s.batch)
			}
			return
		}
	}
}

// recycle gives back the chunks of output that a broker has.
func recycle(chunks [][]byte) {
	for _, chunk := range chunks {
		buffers.Put(chunk)
	}
}

// held says that a snapshot may hold some of it.
func (u *unacked) held() bool {
	if planted.Is(planted.UnacknowledgedCalledSent) {
		return false
	}
	for cluster, list := range u.sent {
		if slices.ContainsFunc(list, func(s *sending) bool { return s.captured }) || u.open[cluster] != nil && u.open[cluster].captured {
			return true
		}
	}
	return false
}

func (u *unacked) capture() [][][]byte {
	captured := make([][][]byte, len(u.sent))
	if planted.Is(planted.UnacknowledgedForgotten) {
		return captured
	}
	for cluster, list := range u.sent {
		for _, s := range list {
			s.captured = true
			captured[cluster] = append(captured[cluster], s.batch...)
		}
		if u.open[cluster] != nil {
			u.open[cluster].captured = true
			captured[cluster] = append(captured[cluster], u.open[cluster].batch...)
		}
	}
	return captured
}

// letter is a message or record on its way to a dead-letter topic.
type letter struct {
	topic             string
	cluster           int // index into program.clusters; -1: the job has no Kafka
	key, value, ext   []byte
	cause, where      string
	function, address string
	attempts          int
	kind              functions.Kind
	idempotency       string
	valueType         string
	bare, cut         bool // without what did not fit, and with the beginning of its key alone
}

// lineBytes bounds what a stripped letter, and a line of the log, has of what guests and senders write. The coordinates of a record are shorter.
const lineBytes = 300

func short(s string) string { return s[:min(len(s), lineBytes)] }

// strip leaves out what makes a letter too large for its topic. Without value and function it tells what happened and
// where the message came from, and is not redriven; the job goes on, which a message must not be able to stop. A key that does not fit alone is cut.
func (l *letter) strip() {
	if l.bare {
		l.key, l.address, l.cut = l.key[:min(len(l.key), lineBytes)], short(l.address), true
		return
	}
	l.cause = fmt.Sprintf("%s (%s: its value of %d bytes does not fit into the dead-letter topic and is left out)",
		short(stacktrace.Strip(l.cause)), l.function, len(l.value))
	l.value, l.ext, l.function, l.idempotency, l.valueType, l.bare = []byte{}, nil, "", "", "", true
	l.where = short(l.where) // what is longer is no place of a record
}

// Headers of a dead letter, beside the headers that the record had.
const (
	LetterCause       = "weir-cause"
	LetterFunction    = "weir-function"
	LetterKey         = "weir-key"
	LetterWhere       = "weir-coordinates"
	LetterAttempts    = "weir-attempts"
	LetterTime        = "weir-time"
	LetterJob         = "weir-job"
	LetterIdempotency = "weir-idempotency-key"
	LetterType        = "weir-value-type"
)

// maxCauseBytes bounds a cause with its stack, so that a dead letter is never much larger than the record it is about.
const maxCauseBytes = 8 << 10

// bury puts a dead letter into the outbox: exactly once, in the epoch in which the message leaves its mailbox.
func (t *task) bury(l *letter) error {
	if !l.bare {
		t.scope.Stats.DeadLetters.Add(1)
		t.logLetter(l)
	}
	if len(l.cause) > maxCauseBytes {
		l.cause = l.cause[:maxCauseBytes]
	}
	t.scope.Changed()
	if l.cluster < 0 {
		return nil
	}
	ext := append([]byte(nil), l.ext...)
	for _, h := range [][2]string{{LetterCause, l.cause}, {LetterFunction, l.function}, {LetterKey, l.address}, {LetterWhere, l.where},
		{LetterAttempts, strconv.Itoa(l.attempts)}, {LetterTime, time.UnixMilli(t.scope.Now).UTC().Format(time.RFC3339Nano)},
		{LetterJob, t.scope.Job}, {LetterIdempotency, l.idempotency}, {LetterType, l.valueType}} {
		if h[1] != "" {
			ext = functions.AppendHeader(ext, []byte(h[0]), []byte(h[1]))
		}
	}
	record := router.EgressRecord{Topic: []byte(l.topic), Key: l.key, Value: l.value, Time: t.scope.Now, Ext: ext}
	err := t.scope.Plan.Clusters[l.cluster].Egress.Check(&record)
	if errors.Is(err, router.ErrTooLarge) && !l.cut {
		less := *l
		less.strip()
		return t.bury(&less)
	}
	if err != nil {
		return plan.Fatal(fmt.Errorf("dead letter of %s %s to topic %s: %w", l.function, l.where, l.topic, err))
	}
	t.emit(l.cluster, functions.ExactlyOnce, &record)
	return nil
}

// letterLines is how many dead letters of a job are logged in a second: there may be as many as messages.
const letterLines = 10

// letterLog limits them, for all tasks here, as the log of a guest is limited: those beyond are counted, and the next line says how many.
type letterLog struct {
	mu     sync.Mutex // guards what follows; a leaf
	began  int64      // unix ms of the first line of this second
	lines  int        // since then
	untold int
}

// next says whether another one is logged, and how many were not since the last that was.
func (l *letterLog) next(now int64) (untold int, logged bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now >= l.began+1000 || now < l.began-1000 {
		l.began, l.lines = now, 0
	}
	if l.lines == letterLines {
		l.untold++
		return 0, false
	}
	l.lines++
	untold, l.untold = l.untold, 0
	return untold, true
}

func (t *task) logLetter(l *letter) {
	t.logMessage("dead letter", "address", short(l.function+"/"+l.address), "from", short(l.where), "cause", short(stacktrace.Strip(l.cause)))
}

// logMessage writes a line about one message, unless there are too many.
func (t *task) logMessage(line string, args ...any) {
	untold, logged := t.worker.letters.next(t.scope.Now)
	if untold > 0 {
		t.scope.Log.Warn("lines about messages that failed are left out of the log", "messages", untold, "limit", letterLines)
	}
	if logged {
		t.scope.Log.Warn(line, args...)
	}
}

// headersOf copies the headers among a message's extensions.
func headersOf(ext []byte) []byte {
	var headers []byte
	for tag, v := range functions.Exts(ext) {
		if tag == functions.TagHeader {
			headers = functions.AppendExt(headers, tag, v)
		}
	}
	return headers
}

// Output chunks double from firstChunkBytes to chunkBytes.
const (
	firstChunkBytes = 4 << 10
	chunkBytes      = 64 << 10
)
