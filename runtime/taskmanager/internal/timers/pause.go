package timers

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/statestore"
)

const (
	// After a pause, a timer gets its delay again, within these limits in milliseconds.
	minGrace, MaxGrace = 1000, 300_000
	// shortGrace replaces MaxGrace if the timer fired before the restore, so that nothing had cancelled
	// it, or if its delay is unknown. Only a pending call of its key then postpones it further.
	shortGrace = 10_000
)

// Pauses stops the timers of the keys that wait for an operator; see outbound.Holds.
//
// A timer that is due during a pause gets tags.Paused, and is set aside. When the pause ends, the
// result that it has waited for must run first, and so must the messages, calls and short sleeps that
// the result causes. So the timer does not fire at once, but gets its delay again. The tag and the new
// due time are stored, so a crash at any point keeps that order.
type Pauses struct {
	index *Index
	byKey map[string]*pause
	ended []endedPause // oldest first
	now   int64        // of the last Expire, or 0
}

type pause struct {
	causes map[string]bool // by name; true if the replay has passed the place of its result
	placed int             // the causes that are true
	alarms []Alarm         // set aside
	behind bool            // see Behind

	since int64            // when it began, or earlier
	until int64            // when the last cause ended
	last  int64            // the latest new due time, which keeps the timers in order
	fresh map[string]int64 // the due times of the timers that were set since, by entry key
}

type endedPause struct {
	key   string
	until int64
}

// Paused returns the pauses of the index's keys.
func (a *Index) Paused() *Pauses {
	a.paused.index = a
	return &a.paused
}

func (p *Pauses) of(key string) *pause {
	if p.byKey == nil {
		p.byKey = map[string]*pause{}
	}
	if p.byKey[key] == nil {
		p.byKey[key] = &pause{causes: map[string]bool{}, since: p.now}
	}
	return p.byKey[key]
}

// Begin pauses a key until End is called for each cause. placed says that the awaited result came
// before the timers that a replay has yet to fire.
func (p *Pauses) Begin(key, cause string, placed bool) {
	s := p.of(key)
	if placed && !s.causes[cause] {
		s.placed++
	}
	s.causes[cause], s.fresh = placed || s.causes[cause], nil
}

// End removes a cause, and reports whether the key had it.
func (p *Pauses) End(key, cause string, now int64) bool {
	s := p.byKey[key]
	if s == nil {
		return false
	}
	placed, found := s.causes[cause]
	if placed {
		s.placed--
	}
	delete(s.causes, cause)
	if found && len(s.causes) == 0 {
		p.resume(key, s, now)
	}
	return found
}

// AwaitsCall reports whether any cause of a key's pause is a call. Other causes have at most 4 bytes.
func (p *Pauses) AwaitsCall(key string) bool {
	for cause := range p.of(key).causes {
		if len(cause) > 4 {
			return true
		}
	}
	return false
}

// Causes returns the causes of a key's pause.
func (p *Pauses) Causes(key string) []string {
	if s := p.byKey[key]; s != nil {
		return slices.Collect(maps.Keys(s.causes))
	}
	return nil
}

func (p *Pauses) resume(key string, s *pause, now int64) {
	p.index.Requeue(s.alarms)
	s.alarms, s.until, s.fresh = nil, now, map[string]int64{}
	p.ended = append(p.ended, endedPause{key, now})
}

// Expire forgets the pauses that can no longer postpone a timer.
func (p *Pauses) Expire(now int64) {
	p.now = now
	for ; len(p.ended) > 0 && p.ended[0].until+MaxGrace < now; p.ended = p.ended[1:] {
		if s := p.byKey[p.ended[0].key]; s != nil && len(s.causes) == 0 && s.until == p.ended[0].until {
			delete(p.byKey, p.ended[0].key)
		}
	}
}

// Affects reports whether a key is paused, or has been a moment ago.
func (p *Pauses) Affects(key []byte) bool { return p.byKey[string(key)] != nil }

// Stops reports whether a key is paused, and whether any cause is placed; see Begin.
func (p *Pauses) Stops(key []byte) (paused, placed bool) {
	s := p.byKey[string(key)]
	return s != nil && len(s.causes) > 0, s != nil && s.placed > 0
}

// Exempt notes a timer that a key has just set. If that is after a pause, it has lost no time.
func (p *Pauses) Exempt(key []byte, e *statestore.Entry, due int64) {
	if s := p.byKey[string(key)]; s != nil && s.fresh != nil {
		s.fresh[string(e.Key)] = due
	}
}

// Circumstances are what a due timer needs to know about its task.
type Circumstances struct {
	Now     int64
	Young   bool // the attempt has just begun, so the result may still be in a restored queue
	Calling bool // the timer's key has a pending call
}

// Postpone reports whether a due timer must not fire yet. If it has changed e, the caller must write that.
func (p *Pauses) Postpone(alarm Alarm, e *statestore.Entry, d *Delayed, h Circumstances) (waits, changed bool) {
	key, tag := d.Message.SenderKey, functions.Ext(d.Message.Ext, tags.Paused)
	s, limit, fired := p.byKey[string(key)], millisIn(tag), d.FiredBefore()
	setAside := tag != nil && limit == 0
	switch {
	case s != nil && len(s.causes) > 0:
		alarm.Name = bytes.Clone(alarm.Name)
		s.alarms = append(s.alarms, alarm)
		if !setAside {
			encodePaused(e, d, d.Due, 0, fired)
		}
		return true, !setAside
	case limit != 0:
		if !h.Young && (!h.Calling || h.Now >= limit) {
			return false, false
		}
		p.move(e, d, h.Now+minGrace, limit, fired)
		return true, true
	case s == nil && setAside: // the pause ended in an earlier attempt
		s = p.of(string(key))
		p.resume(string(key), s, h.Now)
	case s == nil || !setAside && s.fresh[string(e.Key)] == d.Due:
		return false, false
	}
	delay := max(millisIn(functions.Ext(d.Message.Ext, tags.Delay)), 0)
	limit = s.until + min(max(cmp.Or(delay, MaxGrace), minGrace), MaxGrace)
	if !setAside { // it has lost no more than the pause
		limit = min(limit, d.Due+s.until-s.since)
	}
	due := limit
	if fired || delay == 0 {
		due = min(due, s.until+shortGrace)
	}
	s.last = max(s.last+1, h.Now+1, due)
	p.move(e, d, s.last, limit, fired)
	return true, true
}

// MakeDue changes the entry of a timer whose place a replay has reached during a pause. at is when it
// fired at first. The caller must write e.
func (p *Pauses) MakeDue(e *statestore.Entry, d *Delayed, at int64) {
	p.of(string(d.Message.SenderKey)).behind = true
	p.move(e, d, min(at, d.Due), 0, true)
}

// Behind reports whether MakeDue has delayed a timer of a key, which has thus not set its later timers.
func (p *Pauses) Behind(key []byte) bool { return p.Affects(key) && p.byKey[string(key)].behind }

func (p *Pauses) move(e *statestore.Entry, d *Delayed, due, limit int64, fired bool) {
	encodePaused(e, d, due, limit, fired)
	var tag [tagBytes]byte
	p.index.add(e.Group, due, p.index.nameOf(e.Key, &tag))
}

func encodePaused(e *statestore.Entry, d *Delayed, due, limit int64, fired bool) {
	tag := binary.LittleEndian.AppendUint64(nil, uint64(limit))
	if fired {
		tag = append(tag, 1)
	}
	d.Due = due
	d.Message.Ext = functions.AppendExt(identity.Without(d.Message.Ext, tags.Paused), tags.Paused, tag)
	e.Key, e.Value = bytes.Clone(e.Key), d.AppendValue(nil)
}

func millisIn(tag []byte) int64 {
	if len(tag) < 8 {
		return 0
	}
	return int64(binary.LittleEndian.Uint64(tag))
}

// release returns the alarms that are set aside.
func (p *Pauses) release() {
	for _, key := range slices.Sorted(maps.Keys(p.byKey)) { // sorted, so that simulated runs replay
		s := p.byKey[key]
		p.index.Requeue(s.alarms)
		s.alarms = nil
	}
}
