package outbound

import (
	"bytes"
	"cmp"
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
	"github.com/weir-run/weir/statestore"
)

// ticket tracks a pending call. The request itself stays in the state until it is sent.
type ticket struct {
	key        string
	group      functions.KeyGroup
	due        int64
	size       int
	user       functions.User
	line       *line
	created    uint64 // the last trigger sealed before the call was made
	backoff    bool   // it waits for the alarm of a retry
	failed     bool   // an attempt has failed
	unrecorded bool   // the stored call may lack an attempt, which is in flight or which a crash has lost
	forgotten  bool   // it has ended, but may still be in a queue or in flight

	cancel context.CancelFunc // ends the attempt in flight, or the stream
	stream *stream            // nil until its response has begun
	label  *label             // nil without a tag
	owner  address            // only for a workflow's request
	step   held.Step

	release      *router.ServiceRequest // nil unless the service is a job
	waitingSince int64                  // by Scope.Now; 0 until its first router.ErrWaiting

	tracked   int64           // by Scope.Steady
	first     inputlog.Ending // see places
	replayed  bool            // it was pending during a replay
	reopened  bool            // see Dispatcher.reopen
	caller    uint64          // the hash of the key that made it
	callerKey string          // only for Dispatcher.Ended and Holds.pause
	trail     identity.Trail  // likewise
	eventTime int64           // of its result
	function  uint16          // receives its result

	send       sentcall.Send  // for Dispatcher.Ended; the digest is that of its last request, and empty for GET and HEAD
	earlier    *sentcall.Call // the identical call from before a restore, if that may have had an effect
	unfinished string         // its token, if that is in Scope.Unfinished
	recognized bool           // it is sent only while the service knows its earlier success
	awaited    bool           // see Dispatcher.Awaited
	accepted   bool           // another job is working on it
	restored   bool           // an earlier attempt of the job has made it
	held       bool           // see Holds
	pauses     bool           // see Holds.pause
	down       bool           // see Dispatcher.noteOutage
}

func (d *Dispatcher) newTicket(e *statestore.Entry, c *call) *ticket {
	t := &ticket{key: string(e.Key), group: e.Group, due: c.timer.Due, size: sizeOf(e), line: d.lineOf(c.Service)}
	t.eventTime, t.function = c.timer.Message.Time, c.timer.Message.Target
	t.caller, t.tracked = functions.Hash(c.timer.Message.Key), d.Scope.Steady
	t.first, t.replayed = d.firstEnding(e.Key, c), d.places.endings != nil
	t.unrecorded = t.first.Cancelled && !t.first.Known
	if d.Ended != nil || d.Holds.needsReview(c) || c.Review.Allowed != 0 {
		t.callerKey, t.trail = string(c.timer.Message.Key), bytes.Clone(identity.TrailIn(c.link))
	}
	if d.Scope.Unfinished[string(c.timer.Token)] {
		t.unfinished = string(c.timer.Token)
	}
	if !c.onlyReads() {
		t.send.Digest = unsentDigest
	}
	t.user, t.release = c.user, d.releaseRequest(c)
	t.recall(c)
	return t
}

func (d *Dispatcher) track(e *statestore.Entry, c *call) *ticket {
	t := d.newTicket(e, c)
	d.tickets[t.key] = t
	d.callers[t.caller]++
	d.steps.add(t, c)
	d.tags.add(t, c)
	d.charge(t.user, t.size)
	t.line.meter.AddPending(1)
	d.health.count(t, 1)
	if c.LastError != "" && !c.Waiting {
		d.health.attempted(t, c.LastError)
	}
	return t
}

// ticketOf returns the ticket of the pending or held call with an entry key, or nil.
func (d *Dispatcher) ticketOf(name []byte) *ticket {
	return cmp.Or(d.tickets[string(name)], d.Holds.tickets[string(name)])
}

// end forgets a call that is not sent again.
func (d *Dispatcher) end(t *ticket, o inputlog.Outcome) {
	o.Cancelled = o.Cancelled && t.stream == nil
	if !o.Succeeded() {
		d.Holds.Unmake(t.key, t.earlier)
	}
	if !t.held {
		d.keep(t, inputlog.Result, o)
	}
	if t.unfinished != "" {
		d.keepFinished(t.unfinished, 0)
	}
	d.forget(t)
}

// noteStatus lets the result of a replayed call publish its output if it is the call's first success.
func (d *Dispatcher) noteStatus(t *ticket, c *call, status int) {
	if t.first.Failed && status/100 == 2 && !d.Scope.Completed[string(c.timer.Token)] {
		c.link = identity.Without(c.link, tags.Quiet)
	}
}

// keepFinished logs that a later restore must not take a call for one that never ended.
func (d *Dispatcher) keepFinished(token string, flags inputlog.Flags) {
	if d.Ended != nil {
		d.Ended(&inputlog.Entry{Kind: inputlog.Finished, Flags: flags, Message: functions.Message{Value: []byte(token)}}, true)
	}
}

// keepCall logs a call in the epoch that lets it be sent, so a later restore knows of every effect.
func (d *Dispatcher) keepCall(t *ticket, c *call) {
	if d.Ended != nil && !c.onlyReads() {
		var e inputlog.Entry
		t.send.To = sentcall.Destination(d.Scope.Plan.Job.Service(c.Service))
		e.SetCall(t.function, c.timer.Message.Key, t.key, c.describeKept(d.Scope.Plan.Job))
		e.SetSend(&t.send)
		d.Ended(&e, true)
	}
}

func (d *Dispatcher) keep(t *ticket, kind inputlog.Kind, o inputlog.Outcome) {
	if d.Ended != nil {
		var e inputlog.Entry
		e.SetResult(t.function, t.callerKey, t.key, o)
		if t.recognized {
			e.SetSend(&sentcall.Send{})
		} else {
			e.SetSend(&t.send)
		}
		e.Kind = kind
		d.Ended(&e, t.send.By != "" || t.reopened || t.first.Known && o != t.first.Outcome || t.first.Failed && o.Succeeded())
	}
}

// forget stops tracking a call, and cancels its request.
func (d *Dispatcher) forget(t *ticket) {
	t.forgotten = true
	d.places.remove(t)
	d.Holds.resume(t)
	if t.cancel != nil {
		t.cancel()
	}
	if t.stream != nil {
		t.line.inFlight--
		delete(d.streams.unhandled, t.stream.token)
	}
	d.queueRelease(t)
	d.tags.remove(t)
	d.steps.remove(t)
	if t.held {
		d.Holds.unhold(t)
		return
	}
	delete(d.tickets, t.key)
	d.callers[t.caller]--
	if d.callers[t.caller] == 0 {
		delete(d.callers, t.caller)
	}
	d.charge(t.user, -t.size)
	t.line.meter.AddPending(-1)
	d.health.count(t, -1)
}

// load reads a ticket's call. If the entry is gone, it forgets the ticket and returns nil.
func (d *Dispatcher) load(t *ticket) (*call, error) {
	if t.forgotten { // a new call may have its key
		return nil, nil
	}
	entries := []statestore.Entry{t.entry()}
	if err := d.State.Read(d.Scope.Now, entries); err != nil {
		return nil, err
	}
	c, err := decodeCall(&entries[0])
	if c == nil {
		d.forget(t)
	}
	return c, err
}

func (t *ticket) entry() statestore.Entry {
	key := []byte(t.key)
	return statestore.Entry{Group: t.group, State: functions.DelayedState, Hash: functions.Hash(key), Key: key}
}

func (t *ticket) entryOf(c *call) statestore.Entry {
	e := t.entry()
	e.Value, e.Present = c.encode().AppendValue(nil), true
	return e
}

// save stores a call whose due time has not changed.
func (d *Dispatcher) save(t *ticket, c *call) error { return d.write(t, t.entryOf(c)) }

// reschedule stores a call, and sets an alarm for the ticket's due time.
func (d *Dispatcher) reschedule(t *ticket, c *call) error {
	c.timer.Due = t.due
	defer d.Timers.Recycle()
	return d.write(t, d.Timers.Schedule(t.group, c.encode()))
}

func (d *Dispatcher) write(t *ticket, e statestore.Entry) error {
	if growth := sizeOf(&e) - t.size; !t.forgotten && !t.held && growth != 0 {
		t.size += growth
		d.charge(t.user, growth)
		d.health.update(t, func(s *serviceHealth) { s.bytes += growth })
	}
	d.Scope.Worked = true
	d.Scope.Changed()
	return d.State.Write([]statestore.Entry{e})
}

func sizeOf(e *statestore.Entry) int { return 2*len(e.Key) + len(e.Value) + ticketBytes }
