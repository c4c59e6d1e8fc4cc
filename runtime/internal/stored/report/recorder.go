package report

import (
	"bytes"
	"slices"

	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Recorder collects a task's changes to the report until its next snapshot. It belongs to the task's
// goroutine. The zero value records nothing.
type Recorder struct {
	// Open is true if the job has a report that is not acknowledged. It is constant during an attempt.
	Open bool
	// HoldsCalls is true if it is Open, and the calls that replayed input causes need a decision.
	HoldsCalls bool
	// Stuck is true if it is Open, and any record may still be replayed input.
	Stuck bool
	// Rereads is true if the records of a replay may already be part of the state.
	Rereads bool
	// Expires is the expiry of the entries if it is acknowledged and has held calls, and otherwise 0.
	Expires int64
	// OriginalGone is when an operator resumed the job from a backup, in Unix milliseconds, or 0. Nothing
	// records which calls the original made until then.
	OriginalGone int64
	// Time is that of the restore in Unix milliseconds, or 0 if the job has no report.
	Time int64
	// Skips and Publishes are the last restore's choice for repeated output. Both are false if that is unknown.
	Skips, Publishes bool

	expires      int64 // of an acknowledged report, in Unix ms
	holdsFor     int64 // see checkpoint.Manifest.Report
	holdsUntil   int64 // Unix ms; 0 while timers wait after the start
	holdsRepeats bool  // calls that MayRepeat need a decision

	room    map[Kind]int64 // the task's share of what remains of each limit
	changes []Change
	counts  map[string]int64
}

// Change adds an entry to the state of an address, or removes it if Value is nil.
type Change struct {
	Kind      Kind
	Function  uint16
	Key, Item []byte
	Value     []byte
}

// NewRecorder returns the Recorder for one of the tasks that start from m.
func NewRecorder(m *checkpoint.Manifest, tasks int) Recorder {
	r := Recorder{OriginalGone: m.Report.Resumed, Rereads: m.Report.Rereads, holdsFor: m.Report.HoldsFor, holdsRepeats: m.Report.HoldsCalls}
	r.Time = m.Report.Time
	r.Skips, r.Publishes = m.Report.RepeatedOutput == replayplan.Skip, m.Report.RepeatedOutput == replayplan.Publish
	if !m.Report.Open() {
		r.expires = m.Report.Expires
		if m.Report.HoldsCalls {
			r.Expires = m.Report.Expires
		}
		return r
	}
	r.Open, r.HoldsCalls, r.Stuck, r.room, r.counts = true, m.Report.HoldsCalls, m.Report.Stuck, map[Kind]int64{}, map[string]int64{}
	for _, kind := range Kinds {
		r.room[kind] = (kind.Limit() - m.Report.Counts[string(kind)]) / int64(tasks)
	}
	return r
}

// Exists reports whether the job has a report at a time, acknowledged or not.
func (r *Recorder) Exists(at int64) bool { return r.Open || at < r.expires }

// NeedsEra reports whether this attempt must tell the calls of new input from those that it may hold.
func (r *Recorder) NeedsEra() bool { return r.HoldsCalls || r.holdsFor != 0 || r.Expires != 0 }

// Holds reports whether a call that replayed input causes at a time needs a decision.
func (r *Recorder) Holds(at int64) bool { return r.HoldsCalls || r.holdsRepeats && r.MayRepeat(at) }

// MayRepeat reports whether the original of a restored backup may have made such a call. That outlasts
// the acknowledgement: a timer that re-read input sets may have fired in the original, unless its delay
// exceeds the age of the backup.
func (r *Recorder) MayRepeat(at int64) bool {
	return at < r.holdsUntil || r.holdsUntil == 0 && r.holdsFor > 0
}

// NoteTimers starts the time of MayRepeat, unless timers still wait for a replay or a catch-up.
func (r *Recorder) NoteTimers(waiting bool, now int64) {
	if r.holdsFor != 0 && r.holdsUntil == 0 && (!waiting || r.holdsFor < 0) {
		r.holdsUntil = now + r.holdsFor
	}
}

// Add counts an entry, and lists it if there is room. id distinguishes the entries of one kind at an
// address. The caller must mark the epoch as changed.
func (r *Recorder) Add(function uint16, key, id []byte, e Entry) {
	if !r.Open {
		return
	}
	r.counts[string(e.Kind)]++
	if r.room[e.Kind] > 0 {
		r.room[e.Kind]--
		r.change(e.Kind, function, key, id, e.Encode())
	}
}

// Remove reverses Add, if the entry is listed.
func (r *Recorder) Remove(function uint16, key, id []byte, kind Kind) {
	if r.Open {
		r.change(kind, function, key, id, nil)
	}
}

func (r *Recorder) change(kind Kind, function uint16, key, id, value []byte) {
	r.changes = append(r.changes, Change{kind, function, bytes.Clone(key), slices.Concat([]byte(kind), []byte{0}, id), value})
}

// Seal passes the epoch's changes to store, and returns the changes of the totals by kind. For a
// removal, store reports whether the entry existed.
func (r *Recorder) Seal(store func(*Change) (existed bool, _ error)) (map[string]int64, error) {
	for i := range r.changes {
		c := &r.changes[i]
		existed, err := store(c)
		if err != nil {
			return nil, err
		}
		if c.Value == nil && existed {
			r.counts[string(c.Kind)]--
		}
	}
	r.changes = nil
	if len(r.counts) == 0 {
		return nil, nil
	}
	counts := r.counts
	r.counts = map[string]int64{}
	return counts, nil
}
