package inputlog

import (
	"cmp"
	"context"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Timing has in its Value when workflow runs got and handled their events, as pairs of a u64 TimeKey and
// an i64. A replay looks them up in its Times instead of passing them.
const Timing Kind = 33

const timeBytes = 8 + 8

// TimeKey identifies a value in Times.
type TimeKey uint64

// TimeKind says what such a value is. Its number is stored.
type TimeKind uint8

const (
	Received TimeKind = iota + 1 // when a run got an input, which the qualifier SentIn distinguishes
	Placed                       // the place of an event in the order of its run; see workflow.Tracker
	Delayed                      // the time of a turn that did not follow its event, whose time is the qualifier
	Handled                      // not 0 if a signal, an update or the sleep at a position has had a turn
	LastTurn                     // the time and the number of a run's last turn, negated
	Dropped                      // not 0 if the timer of the sleep at a position was cancelled
	Awaited                      // not 0 if the run has made a service call, or has handled an event before an overdue sleep
)

// Key returns the key of one of a subject's values.
func (s Subject) Key(kind TimeKind, qualifier int64) TimeKey {
	var b [1 + 3*8]byte
	return TimeKey(functions.Hash(le.AppendUint64(le.AppendUint64(le.AppendUint64(append(b[:0], byte(kind)), s.Run), s.Turn), uint64(qualifier))))
}

// NoteTime adds a value for the Times of a later restore.
func (b *Buffer) NoteTime(key TimeKey, value int64) {
	b.times = le.AppendUint64(le.AppendUint64(b.times, uint64(key)), uint64(value))
	b.Bytes += timeBytes
}

func writeTimes(w *checkpoint.Writer, number uint64, times []byte) (err error) {
	for chunk := range slices.Chunk(times, sectionBytes) {
		e := Entry{Checkpoint: number, Kind: Timing, Message: functions.Message{Value: chunk}}
		err = cmp.Or(err, writeSection(w, e.append(nil)))
	}
	return err
}

// Times has the values that were logged after a restore point. If a key has several, the lowest counts.
// It needs as much memory as they need in the log. The zero value is empty.
type Times struct{ pairs []timePair }

type timePair struct {
	key   TimeKey
	value int64
}

// Add takes the values of an entry, if it is a Timing. Get finds them after Write and ReadTimes.
func (t *Times) Add(e *Entry) {
	for b := e.Message.Value; e.Kind == Timing && len(b) >= timeBytes; b = b[timeBytes:] {
		t.pairs = append(t.pairs, timePair{TimeKey(le.Uint64(b)), int64(le.Uint64(b[8:]))})
	}
}

// Empty reports whether t has no values.
func (t *Times) Empty() bool { return len(t.pairs) == 0 }

// Get returns a value, or 0.
func (t *Times) Get(key TimeKey) int64 {
	if i, found := slices.BinarySearchFunc(t.pairs, key, func(p timePair, key TimeKey) int { return cmp.Compare(p.key, key) }); found {
		return t.pairs[i].value
	}
	return 0
}

// Lost reports whether the sleep at a position has lost a race.
func (t *Times) Lost(sleep Subject) bool {
	return t.Get(sleep.Key(Dropped, 0)) != 0 && t.Get(sleep.Key(Handled, 0)) == 0
}

// Write adds the values to a file, sorted by key.
func (t *Times) Write(w *checkpoint.Writer) (err error) {
	slices.SortFunc(t.pairs, func(a, b timePair) int { return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.value, b.value)) })
	t.pairs = slices.CompactFunc(t.pairs, func(a, b timePair) bool { return a.key == b.key })
	for chunk := range slices.Chunk(t.pairs, sectionBytes/timeBytes) {
		var b Buffer
		for _, p := range chunk {
			b.NoteTime(p.key, p.value)
		}
		err = cmp.Or(err, writeTimes(w, 0, b.times))
	}
	return err
}

// ReadTimes returns the Times of a checkpoint's last restore.
func ReadTimes(ctx context.Context, storage checkpoint.Storage, m *checkpoint.Manifest) (t Times, err error) {
	err = Scan(ctx, storage, m.RunTimes, func(e *Entry) error { t.Add(e); return nil })
	return t, err
}
