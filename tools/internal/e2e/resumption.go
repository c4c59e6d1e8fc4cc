package main

import (
	"slices"
	"time"

	"github.com/weir-run/weir/internal/testenv/history"
)

// resumption measures how a disturbance shows to who reads the effects: how long it takes until an input that was given after
// it has one, since what stands in queues from before does not count as work, and for how long none came at most.
type resumption struct {
	since time.Time         // zero: nothing is measured
	first map[uint16]uint32 // of each source, its first input since then
	took  time.Duration     // 0 until that has an effect

	last    time.Time // when the last effect came
	silence time.Duration
}

// disturb tells of a disturbance. A first one begins another measurement of silence.
func (r *resumption) disturb(now time.Time, first bool) {
	r.since, r.first, r.took = now, map[uint16]uint32{}, 0
	if first {
		r.last, r.silence = now, 0
	}
}

// input tells of an input and when it was given.
func (r *resumption) input(in history.Input, given time.Time) {
	if r.took == 0 && r.first[in.Source] == 0 && given.After(r.since) && !r.since.IsZero() {
		r.first[in.Source] = in.Seq
	}
}

// effect tells of an effect that was seen.
func (r *resumption) effect(out history.Received, now time.Time) {
	r.last, r.silence = now, max(r.silence, now.Sub(r.last))
	if first := r.first[out.Source]; r.took == 0 && first != 0 && !out.HTTP && out.Seq >= first {
		r.took = now.Sub(r.since)
	}
}

// disturbed tells of a disturbance at this moment.
func (a *audit) disturbed(first bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.resume.disturb(time.Now(), first)
	for p := range a.byPartition {
		a.byPartition[p].disturb(time.Now(), first)
	}
}

// resumed tells how long it took after the last disturbance until work went on, 0 when it has not, and the longest silence since
// the first.
func (a *audit) resumed() (took, silence time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.resume.took, a.resume.silence
}

// allPartitionsResumed reports whether every input partition has resumed since the last disturbance.
func (a *audit) allPartitionsResumed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !slices.ContainsFunc(a.byPartition[:], func(r resumption) bool { return r.took == 0 })
}
