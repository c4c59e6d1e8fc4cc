package windows

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// maxYields is how often a due message goes to the back of the queue, so that a later firing with
	// the same contents can arrive and take its place.
	maxYields = 8
	// reviewMillis is how long a warning waits for a later firing that would make it unnecessary.
	reviewMillis = 3000
)

// chains makes a window add the final result of another, once.
//
// A firing that may be repeated has an origin, which the executor copies to the messages that it
// causes. A window that receives a provisional message does not add it, but returns it to the origin's
// address. There it waits as a timer until that window expires. It is then sent again if its firing
// had the final contents, and is the last that has reached the target function. Contents decide,
// because the origin cannot know whether a later firing was filtered out or is still on its way.
type chains struct {
	task   *Config
	store  *paneStore // open for the current address
	doubts *doubts
}

// expiry returns when the window with this end expires, on its own clock, and whether it has.
func expiry(o *window.Operator, end int64) (due int64, expired bool) {
	if !o.Spec.EventTime() {
		return end, end <= o.Now
	}
	due = window.Expiry(o.Spec, end)
	return due, due <= o.Watermark
}

// firingExt returns the extensions for m, whose value is a new firing.
func (c chains) firingExt(o *window.Operator, m *functions.Message, f *window.Firing) []byte {
	from := origin{
		forwarding: window.ForwardingOf(o.Spec, c.task.Scope.Plan.Functions[m.Target].Edition, f.Timing),
		timing:     f.Timing, function: m.Target, end: f.End, firstEnd: f.End, key: m.Key,
	}
	if from.forwarding == window.Final {
		return fireExt
	}
	if o.Spec.Kind == abi.WindowSession {
		from.firstEnd = f.Start + o.Spec.Size
	}
	if from.forwarding == window.Provisional {
		_, contents, _ := bytes.Cut(m.Value, []byte(`"parts"`))
		from.digest = max(functions.Hash(contents), outgrownDigest+1)
		from.revision = c.revise(o, &from)
	}
	at := len(c.store.memory)
	c.store.memory = from.appendExt(append(c.store.memory, fireExt...))
	return slices.Clip(c.store.memory[at:])
}

// revise records a new firing, and returns its revision.
func (c chains) revise(o *window.Operator, from *origin) uint64 {
	if from.timing == window.Early {
		return uint64(o.Now)
	}
	h := loadHistory(c.store, from.end)
	if h.Retired { // more lateness has opened the window again, without its contents
		h.lanes, h.Retired = nil, false
	}
	if from.timing == window.Late || h.Digest != onTimeDigest {
		h.Late++
	}
	if !h.empty() || o.Spec.Early > 0 {
		h.Previous, h.Digest, h.Unsent, h.Retired = h.Digest, from.digest, false, o.Spec.Lateness == 0
		h.save(c.store, from.end, h.Retired)
	}
	return onTimeRevision + h.Late
}

// fired follows a successful call of the fire handler. A late firing that sends nothing is undone.
func (c chains) fired(o *window.Operator, m *functions.Message) {
	from := originOf(m)
	if from.forwarding != window.Provisional {
		return
	}
	sent := c.task.Executor.HasSends()
	c.doubts.fired(&from, sent)
	if sent || from.timing != window.Late {
		return
	}
	if h := loadHistory(c.store, from.end); from.revision == onTimeRevision+h.Late && h.current(&from) {
		_, expired := expiry(o, from.end)
		h.Digest, h.Unsent = h.Previous, h.Digest != h.Previous
		h.save(c.store, from.end, expired)
	}
}

// outgrow voids the firings of a session that has become part of another.
func (c chains) outgrow(end int64) {
	h := loadHistory(c.store, end)
	h.Digest = outgrownDigest
	h.save(c.store, end, false)
}

// retire lets the history of an expired window expire too.
func (c chains) retire(o *window.Operator, end int64) {
	if h := loadHistory(c.store, end); !h.empty() {
		_, h.Retired = expiry(o, end) // the lateness may have grown
		h.save(c.store, end, true)
	}
}

// intercept reports whether a message for a window function must not be added now, and disposes of
// it if so.
func (c chains) intercept(m *functions.Message) bool {
	from, all := originOf(m), c.task.Scope.Plan.Functions
	if from.forwarding == window.Final || !AddsToPane(m) || int(from.function) >= len(all) {
		return false
	}
	c.doubts.reached(&from, m.Target)
	switch {
	case from.forwarding != window.Provisional || from.flags&untracked != 0:
		return false
	case from.timing == window.Early && from.writer == 0: // nothing remembers it, so nothing skips its repetition
		return true
	case all[from.function].Windows == nil: // a new version has removed it, so it cannot fire again
		return false
	}
	result := *m
	result.Ext = nil
	for tag, value := range functions.Exts(m.Ext) {
		if tag != functions.TagFiring {
			result.Ext = functions.AppendExt(result.Ext, tag, value)
		}
	}
	c.task.Executor.Deliver(functions.Message{
		Target: from.function, Sender: functions.NoSender, Kind: functions.KindSend, Time: m.Time, Key: from.key,
		Value: functions.AppendMessage(nil, &result), Ext: from.appendExt(slices.Clip(windowTimerExt)),
	})
	return true
}

// withheld is a message that intercept has returned to its origin.
type withheld struct {
	origin
	carrier functions.Message // to the origin's address; its value is the encoded result
	result  functions.Message
	history *history
}

// timer returns the carrier as a message from the origin's address to itself.
func (w *withheld) timer() functions.Message {
	m := w.carrier
	m.Sender, m.SenderKey, m.Ext = m.Target, m.Key, w.appendExt(slices.Clip(windowTimerExt))
	return m
}

// token names a timer for the window and target. It is not UTF-8, unlike a function's tokens.
func (w *withheld) token(n uint32) []byte {
	return fmt.Appendf(nil, "\xfc%d %d %d", w.end, w.result.Target, n)
}

// settle handles a message that intercept has returned, and later its timer. Even if the window has
// expired, the message first becomes a timer, so that it follows a late firing that is still pending.
func (c chains) settle(o *window.Operator, m *functions.Message, from origin) error {
	w := &withheld{origin: from, carrier: *m, history: loadHistory(c.store, from.end)}
	if _, err := functions.ParseMessage(m.Value, &w.result); err != nil {
		return fmt.Errorf("key group %d: decode a window's provisional result: %w", c.store.group, err)
	}
	switch _, expired := expiry(o, w.end); {
	case w.flags&inDoubt != 0:
		c.doubts.raise(&w.origin, w.result.Target, c.doubts.about(w))
	case m.Sender == functions.NoSender:
		c.enter(o, w, expired)
	case !expired:
		c.wait(o, w, nil)
	default:
		c.release(w)
	}
	return nil
}

// enter records a returned message in its lanes, and lets it wait unless another firing prevails.
func (c chains) enter(o *window.Operator, w *withheld, expired bool) {
	h, target := w.history, w.result.Target
	c.doubts.learn(&w.origin, target)
	if h.empty() && w.writer == 0 {
		c.wait(o, w, nil)
		return
	}
	if w.writer != 0 {
		path := h.lane(target, (w.writer*31+functions.Hash(w.result.Key))|1)
		path.Revision = max(path.Revision, w.revision)
	}
	l, hash := h.lane(target, 0), functions.Hash(w.result.Value)*31+functions.Hash(w.result.Key)
	bits := uint64(1)<<(hash&63) | 1<<(hash>>6&63) | 1<<(hash>>12&63)
	if w.flags&computed != 0 && l.Revision != 0 && l.Revision != w.revision {
		c.doubts.raise(&w.origin, target, doubtComputed)
	}
	if w.revision > l.Revision && !l.Released {
		*l = lane{Target: target, Revision: w.revision}
	}
	if w.revision == l.Revision {
		l.Messages, l.Values = l.Messages+1, l.Values|bits
		var token []byte
		if w.timing == window.Early { // there may be many, so each overwrites the timers of the last
			token = w.token(l.Messages)
		}
		c.wait(o, w, token)
	} else if w.revision > l.Revision && l.Values&bits != bits {
		c.doubts.raise(&w.origin, target, doubtOvertaken)
	}
	h.save(c.store, w.end, expired)
}

// wait stores a message until its window expires.
func (c chains) wait(o *window.Operator, w *withheld, token []byte) {
	due, _ := expiry(o, w.end)
	c.schedule(&timers.Delayed{Message: w.timer(), Due: due, Event: o.Spec.EventTime(), Token: token})
	if s := c.task.Scope; o.Spec.Lateness > 0 {
		s.Chains = s.Chains.With(checkpoint.Chain{
			From: string(s.Plan.Functions[w.function].NameBytes), To: string(s.Plan.Functions[w.result.Target].NameBytes), Lag: window.Lag(o.Spec), Until: due,
		})
	}
}

// release delivers or discards a message whose window has expired.
func (c chains) release(w *withheld) {
	h, stored := w.history, !w.history.empty()
	l := h.lane(w.result.Target, 0)
	latest := w.revision == l.Revision || w.revision > l.Revision && !l.Released
	if latest && w.revision < onTimeRevision+h.Late && w.yields < maxYields {
		w.yields++
		c.task.Executor.Deliver(w.timer())
		return
	}
	if latest && h.current(&w.origin) {
		l.Revision, l.Released = w.revision, true
		c.doubts.released(w)
		c.task.Executor.Deliver(w.result)
	}
	if stored {
		h.save(c.store, w.end, true)
	}
	if latest {
		c.review(w)
	}
}

// review sets a timer for a warning, if the outcome for a message is in doubt.
func (c chains) review(w *withheld) {
	if c.doubts.about(w) != "" {
		w.flags |= inDoubt
		c.schedule(&timers.Delayed{Message: w.timer(), Due: c.task.Scope.Now + reviewMillis, Token: w.token(0)})
	}
}

func (c chains) schedule(d *timers.Delayed) {
	*c.task.Writes = append(*c.task.Writes, c.task.Timers.Schedule(c.store.group, d))
}
