// Package window implements windows for the server and for package weirtest. Functions do not
// import it.
//
// Time is cut into panes, and each message belongs to exactly one. A pane stores an accumulator
// that only the guest understands, or the messages themselves. A window is a range of panes, so a
// message costs the same however many windows overlap it. Panes are found by number and removed by
// timers. There is no index, so the cost does not depend on how many windows are open either.
package window

import (
	"strconv"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// Store is the state and the timers of one address. An Operator method never reads an entry after
// writing it, so a Store may buffer writes until the method has returned.
type Store interface {
	// Read appends the values of n consecutive panes, or of n consecutive chunks if from is a
	// chunk. A missing entry is nil. The values stay valid while the caller uses the results.
	Read(values [][]byte, from ID, n int) [][]byte
	// Write copies a value, or deletes the entry if the value is nil.
	Write(id ID, value []byte)
	// SetTimer arranges a call of Expire, replacing an equal timer. Timers on one clock must
	// expire in order, including those that are already due.
	SetTimer(t Timer, clock Clock, due int64)
	// CancelTimer removes a timer, if it is set.
	CancelTimer(t Timer)
}

// Clock says when a timer is due.
type Clock uint8

// Values of Clock.
const (
	EventTime      Clock = iota // when the watermark reaches the due time
	ProcessingTime              // when the system clock does
	Immediate                   // in the order in which the timers were set
)

// Operator runs the windows of one address. Apart from the Cache, it keeps only buffers between
// calls, so the exported fields may change from one call to the next.
type Operator struct {
	Spec      *abi.Windows // must pass Validate
	Store     Store
	Cache     *Cache // optional
	Now       int64  // processing time, in Unix milliseconds
	Watermark int64
	// NarrowPanes gives a session a pane for each gap, which is all that older releases can read.
	NarrowPanes bool
	// Finals makes a Cleanup timer return the window's final contents, with the timing Cleanup.
	Finals bool

	calendars map[abi.Windows]*calendar
	wide      widePanes // of the current call's address
	bridged   bool

	values [][]byte
	panes  []Pane
	parts  [][]byte
	buffer []byte
}

// maxTime keeps window arithmetic from overflowing.
const maxTime = abi.EndOfTime

// Time returns the time by which a message with this timestamp is assigned to windows.
func (o *Operator) Time(timestamp int64) int64 {
	if o.Spec.ProcessingTime {
		return o.Now
	}
	return min(max(timestamp, 0), maxTime)
}

// Slot is where a message belongs.
type Slot struct {
	Pane     int64
	From, To int64 // messages with a Time in [From, To) belong to the same pane
	Room     int64 // how many of them may be added together
}

// Assign returns the slot for the next message, which has Time t.
func (o *Operator) Assign(t int64) Slot {
	length := o.Spec.Pane()
	if o.Spec.Kind == abi.WindowCount {
		n := o.counted()
		return Slot{Pane: n / length, To: maxTime + 1, Room: length - n%length}
	}
	if o.Spec.Kind == abi.WindowCalendar {
		c := o.calendar()
		pane := c.pane(t)
		return Slot{Pane: pane, From: c.start(pane), To: c.start(pane + 1), Room: maxTime}
	}
	pane := floorDiv(t-o.Spec.Offset, length)
	from := pane*length + o.Spec.Offset
	return Slot{Pane: pane, From: from, To: from + length, Room: maxTime}
}

// Late reports whether all windows of a message with Time t have expired.
func (o *Operator) Late(t int64) bool {
	return o.Expired(t) && (o.Spec.Kind != abi.WindowSession || o.lateForSession(t))
}

// Expired is Late for an address that has no open session. It does not use the Store.
func (o *Operator) Expired(t int64) bool {
	switch {
	case t > o.Watermark || !o.Spec.EventTime():
		return false
	case o.Spec.Kind == abi.WindowSession:
		return o.expired(t + o.Spec.Size)
	case o.Spec.Kind == abi.WindowCalendar:
		c := o.calendar()
		return o.expired(c.start(c.pane(t) + o.Spec.Size))
	}
	_, last := o.ends(o.Assign(t).Pane)
	return o.expired(last)
}

// PartlyExpired reports whether some, but not all, windows of a message with Time t have expired.
// An expired session leaves no trace, so one is assumed unless an open session already includes t.
// Without a Store, the result for sessions is false.
func (o *Operator) PartlyExpired(t int64) bool {
	switch {
	case t > o.Watermark || !o.Spec.EventTime():
		return false
	case o.Spec.Kind == abi.WindowCalendar:
		return o.expired(o.Assign(t).To) && !o.Expired(t)
	case o.Spec.Kind == abi.WindowSliding:
		first, last := o.ends(o.Assign(t).Pane)
		return o.expired(first) && !o.expired(last)
	case o.Store == nil || !o.expired(t):
		return false
	}
	o.loadWide()
	p := o.covering(t / o.Spec.Size)
	return (!p.Exists || p.First > t) && !o.previous(&Pane{Exists: true, First: t}).Exists
}

// Update is the result of the messages that a guest accepted for one pane.
type Update struct {
	Count       int64
	First, Last int64  // range of their Times
	Data        []byte // the new accumulator, or the messages separated by commas
}

// Add applies an update to the pane that Locate chose. It needs old.Data only for full windows.
func (o *Operator) Add(old *Pane, u *Update) {
	p := *old
	p.Exists, o.bridged = true, false
	p.First, p.Last, p.Data = u.First, u.Last, u.Data
	if old.Exists {
		p.First, p.Last = min(old.First, u.First), max(old.Last, u.Last)
	}
	if every := o.Spec.Early; every > 0 && p.Early <= o.Now {
		p.Early = (o.Now/every + 1) * every
	}
	switch o.Spec.Kind {
	case abi.WindowSliding:
		o.Cache.invalidate(&p)
		o.scheduleSliding(old, &p)
	case abi.WindowSession:
		o.addToSession(old, &p)
	case abi.WindowCalendar:
		o.calendar().schedule(o, old, &p)
	case abi.WindowCount:
		o.count(u.Count)
	}
	o.write(old, &p)
}

// Firing is a result of a window. It has no Parts if there is nothing to deliver.
type Firing struct {
	Start, End int64
	First      int64 // the earliest time of its messages
	Timing     Action
	Parts      [][]byte       // JSON values, or several separated by commas, in pane order
	Panes      []Pane         // that Parts come from, except those in the Cache
	Zone       *time.Location // nil unless it is a calendar window
}

// Expire handles a timer. The result is valid until the next call.
func (o *Operator) Expire(t Timer) Firing {
	switch o.Spec.Kind {
	case abi.WindowSession:
		return o.expireSession(t)
	case abi.WindowCount:
		return o.expireCount(t)
	case abi.WindowCalendar:
		return o.calendar().expire(o, t)
	}
	return o.expireSliding(t)
}

// Time returns the event time of the firing: the window's last millisecond.
func (f *Firing) Time() int64 { return min(f.End-1, maxTime) }

// AppendJSON appends the message for the function's fire handler.
func (f *Firing) AppendJSON(b []byte) []byte {
	b = strconv.AppendInt(append(b, `{"start":`...), f.Start, 10)
	b = strconv.AppendInt(append(b, `,"end":`...), f.End, 10)
	b = append(append(b, `,"timing":`...), '0'+byte(f.Timing))
	if f.Zone != nil {
		start := time.UnixMilli(f.Start).In(f.Zone)
		_, startOffset := start.Zone()
		_, endOffset := time.UnixMilli(f.End).In(f.Zone).Zone()
		b = start.AppendFormat(append(b, `,"date":"`...), time.DateOnly)
		b = strconv.AppendInt(append(b, `","startOffset":`...), int64(startOffset), 10)
		b = strconv.AppendInt(append(b, `,"endOffset":`...), int64(endOffset), 10)
	}
	b = append(b, `,"parts":[`...)
	for i, part := range f.Parts {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, part...)
	}
	return append(b, "]}"...)
}

// closed reports whether no on-time message can join the window with this end.
func (o *Operator) closed(end int64) bool {
	if o.Spec.ProcessingTime {
		return end <= o.Now
	}
	return min(end-1+o.Spec.Delay(), abi.EndOfTime) <= o.Watermark
}

// expired reports whether the allowed lateness of the window with this end has passed too.
func (o *Operator) expired(end int64) bool { return o.closed(end + o.Spec.Lateness) }

// schedule sets the timer for an action of the window with this end.
func (o *Operator) schedule(action Action, id, end int64) {
	t, due := Timer{Action: action, ID: id}, end-1+o.Spec.Delay()
	switch {
	case o.Spec.ProcessingTime:
		o.Store.SetTimer(t, ProcessingTime, end)
	case action == OnTime:
		o.Store.SetTimer(t, EventTime, due)
	case action == Late: // due now, but if possible after a pending on-time firing
		o.Store.SetTimer(t, EventTime, min(due+1, o.Watermark))
		if o.cleansEarly() {
			o.schedule(Cleanup, id, end)
		}
	case action == Cleanup:
		t.At = end
		o.Store.SetTimer(t, EventTime, due+o.Spec.Lateness)
	}
}

// cleansEarly reports whether a late message sets the Cleanup timer, instead of its firing. That may
// run after the timer has left the Store, and a second one would find the panes that later windows
// share.
func (o *Operator) cleansEarly() bool { return o.Finals && o.Spec.Kind != abi.WindowSession }

// finish sets the timer that follows t, and reports whether the window's state must be removed now.
func (o *Operator) finish(t Timer, end int64) bool {
	switch {
	case t.Action == Early, t.Action == Late && o.cleansEarly() && o.expired(end):
		return false
	case t.Action == Cleanup && o.Finals && Overlaps(o.Spec):
		o.Store.CancelTimer(t) // a delayed on-time firing may have set it again
		return true
	case t.Action == Cleanup || o.Spec.Lateness == 0 && (t.Action == OnTime || !o.Finals):
		return true
	}
	o.schedule(Cleanup, t.ID, end)
	return false
}

// firing returns the result that t produces from a window's panes.
func (o *Operator) firing(t Timer, start, end int64, panes []Pane) Firing {
	if o.Spec.Early > 0 || o.Spec.Lateness > 0 {
		o.Kept().supersede(t.Action, start, end)
	}
	if t.Action == Cleanup && !o.Finals {
		return Firing{}
	}
	o.parts = o.parts[:0]
	first := int64(maxTime)
	for i := range panes {
		p := &panes[i]
		first = min(first, p.First)
		if p.Chunks > 0 {
			o.parts = o.Store.Read(o.parts, ID{p.Number, 1}, int(p.Chunks))
		}
		o.parts = append(o.parts, p.Data)
	}
	return Firing{Start: start, End: end, First: first, Timing: t.Action, Parts: o.parts, Panes: panes}
}

func floorDiv(a, b int64) int64 {
	if a < 0 {
		a -= b - 1
	}
	return a / b
}
