package taskmanager

import (
	"sync"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// logBytes limits the lines in one response, so that it does not delay control messages. The client
// asks again for the rest.
const logBytes = 1 << 20

// logLines is the number of guest log lines kept per attempt.
const logLines = 2000

// logRing holds the newest lines that the guests of a worker wrote.
type logRing struct {
	mu    sync.Mutex // guards the fields below
	lines []wire.Line
	next  uint64
}

func newLogRing() *logRing { return &logRing{next: 1} }

func (r *logRing) add(task, level int, text []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	line := wire.Line{Sequence: r.next, Time: time.Now(), Level: level, Task: task, Text: string(text)}
	r.next++
	if len(r.lines) < logLines {
		r.lines = append(r.lines, line)
		return
	}
	r.lines[int(line.Sequence-1)%logLines] = line
}

// from returns the lines kept, from a sequence number on, oldest first, up to logBytes and at least one.
func (r *logRing) from(sequence uint64) []wire.Line {
	r.mu.Lock()
	defer r.mu.Unlock()
	oldest := uint64(1)
	if r.next > logLines {
		oldest = r.next - logLines
	}
	var lines []wire.Line
	size := 0
	for s := max(sequence, oldest); s < r.next; s++ {
		size += len(r.lines[int(s-1)%logLines].Text)
		if size > logBytes && len(lines) > 0 {
			break
		}
		lines = append(lines, r.lines[int(s-1)%logLines])
	}
	return lines
}

// guestLog returns the log function for a task's instances.
func (w *worker) guestLog(task int) func(level int, text []byte) {
	return func(level int, text []byte) { w.logs.add(task, level, text) }
}
