package taskmanager

import (
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// logBytes bounds the lines of one answer, as guests wrote them: what is larger would be in the way of the messages that keep a
// cluster together. Who asks goes on from the last.
const logBytes = 1 << 20

// logLines is how many guest lines are kept per job: enough to see what went wrong, little to hold.
const logLines = 2000

// logRing holds the newest lines that the guests of a worker wrote.
type logRing struct {
	mu    sync.Mutex // guards what follows; a leaf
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

// guestLog is where the instances of a task write.
func (w *worker) guestLog(task int) func(level int, text []byte) {
	return func(level int, text []byte) { w.logs.add(task, level, text) }
}

// query answers the JobManager's questions about this attempt.
func (w *worker) query(q *wire.Query) {
	answer := &wire.Answer{Attempt: w.attempt, ID: q.ID}
	if q.Stats {
		answer.Stats = w.stats()
	}
	if q.LogsFrom > 0 {
		answer.Logs = w.logs.from(q.LogsFrom)
	}
	if len(q.Letters) > 0 {
		w.queryLetters(q, answer)
		return
	}
	if q.Key != nil {
		w.askTask(q)
		return
	}
	w.send(answer)
}

func readMessage(target uint16, key []byte, correlation uint64) *functions.Message {
	m := &functions.Message{Target: target, Sender: functions.NoSender, Kind: functions.KindRead, Key: key, Time: time.Now().UnixMilli()}
	m.Ext = functions.AppendExt(nil, functions.TagCorrelation, binary.LittleEndian.AppendUint64(nil, correlation))
	return m
}

// latencySamples is how many arrivals the percentile is taken of: some seconds of a busy job.
const latencySamples = 1024

// latency is the time from arrival to commit of the newest messages sampled.
type latency struct {
	millis []int64
	next   int
}

func (l *latency) add(arrivals []int64) {
	now := time.Now().UnixMilli()
	for _, at := range arrivals {
		if len(l.millis) < latencySamples {
			l.millis = append(l.millis, max(now-at, 0))
			continue
		}
		l.millis[l.next%latencySamples] = max(now-at, 0)
		l.next++
	}
}

func (l *latency) p99() float64 {
	if len(l.millis) == 0 {
		return 0
	}
	sorted := slices.Clone(l.millis)
	slices.Sort(sorted)
	return float64(sorted[len(sorted)*99/100])
}

func (w *worker) stats() *wire.Stats {
	s := &wire.Stats{P99Millis: w.latency.p99(), Tenant: w.tenant.Usage(time.Now().UnixMilli())}
	s.Delays, s.UnsentFor = w.delays(), w.unsent.waited()
	if running := w.running.Load(); running != nil {
		s.Tasks = len(*running)
	}
	for _, t := range w.local {
		s.In += t.scope.Stats.In.Load()
		s.Out += t.scope.Stats.Out.Load()
		s.Invocations += t.scope.Stats.Invocations.Load()
		s.Fuel += t.scope.Stats.Fuel.Load()
		s.Failures += t.scope.Stats.Failures.Load()
		s.DeadLetters += t.scope.Stats.DeadLetters.Load()
		s.Skipped += t.scope.Stats.Skipped.Load()
		s.Stale += t.scope.Stats.Stale.Load()
		s.Keys += t.scope.Stats.Keys.Load()
		s.StateBytes += t.scope.Stats.StateBytes.Load()
		s.Lag += t.scope.Stats.Lag.Load()
	}
	s.Lanes = w.lanes.Stats()
	return s
}

// observe copies the gauges of the state to where others may read them, and notices what expires in it.
func (t *task) observe() {
	s := t.state.Stats()
	t.scope.Stats.Keys.Store(s.Keys)
	t.scope.Stats.StateBytes.Store(s.Bytes + int64(t.timers.Bytes()))
	t.meter.MeasureState(t.state)
	t.ingress.MeasureLag()
	t.planReclaim()
}
