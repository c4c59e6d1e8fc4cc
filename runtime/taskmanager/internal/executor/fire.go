package executor

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plain"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/statestore"
)

// dueBytes is the size of the late messages that a full queue accepts at once.
const dueBytes = batch.MaxBytes / 2

// Fire delivers the delayed messages of alarms and deletes their entries, in the same epoch. It
// requeues the alarms for which there is no room, and reports whether it added a timer to a batch.
//
// A timer never joins a batch after another message for its address, which might cancel it.
func (x *Executor) Fire(from *timers.Index, alarms []timers.Alarm) (batched bool, err error) {
	if err := x.Calls.Holds.ReviewNew(); err != nil { // a restored call may pause these timers
		return false, err
	}
	found, err := x.Timers.Find(x.State, x.Scope.Now, alarms)
	if err != nil {
		return false, err
	}
	sent, room := x.fired[:0], max(queue.IngressLimit, x.Queue.Bytes()+dueBytes)
	last, earlier := int64(0), 0 // the previous due time, and where its entries start in sent
	var d timers.Delayed
	for _, f := range found {
		e := f.Entry
		if err := d.Parse(e.Key, e.Value); err != nil {
			return false, fmt.Errorf("key group %d: %w", e.Group, err)
		}
		if d.Due != alarms[f.Alarm].Due || x.Timers.IndexOf(&d) != from {
			continue
		}
		if outbound.IsCall(&d) {
			if err := x.Calls.Due(e); err != nil {
				return false, err
			}
			continue
		}
		if c := &x.Scope.CatchUp; !d.Event && (c.Active || d.Due < c.Missed) && x.waitsForBacklog(e, &d) {
			from.Hold(alarms[f.Alarm])
			continue
		}
		if d.Due != last {
			last, earlier = d.Due, len(sent)
		}
		if contains(sent[earlier:], e) {
			continue
		}
		waits, changed, err := x.waitsForRestore(alarms[f.Alarm], e, &d)
		if err != nil {
			return false, err
		}
		if changed {
			sent = append(sent, *e)
		}
		if waits {
			continue
		}
		b, hash := x.timerBatch(&d), functions.Hash(d.Message.Key)
		if b != nil && (b.Full() || b.Has(&d.Message, hash)) || b == nil && x.Queue.Bytes() >= room {
			from.Requeue(alarms[f.Alarm:])
			break
		}
		if err := x.noteFired(e.Key, &d, x.Scope.Now); err != nil {
			return false, err
		}
		if b == nil {
			x.sendDelayed(&d)
		} else {
			x.addTimer(b, &d, hash)
		}
		batched = batched || b != nil
		e.Present, e.Value = false, nil
		sent = append(sent, *e)
	}
	if x.fired = sent; len(sent) == 0 {
		return batched, nil
	}
	x.Scope.Worked = true
	x.Scope.Changed()
	return batched, x.State.Write(sent)
}

// sendDelayed routes the message of a due entry. That is a waiting message only if its function was
// removed, or has become one of another kind.
func (x *Executor) sendDelayed(d *timers.Delayed) {
	var m functions.Message
	d.Unwrap(&m)
	if !d.Event && x.Scope.Plan.IsOrdered(m.Target) {
		m.Ext = functions.AppendExt(slices.Clip(m.Ext), tags.Delayed, nil)
	}
	x.effects.Deliver(&m)
}

// waitsForBacklog reports whether a due timer must wait until the job has caught up. Those that Weir
// sets for its own work never wait; the catch-up waits for them instead.
func (x *Executor) waitsForBacklog(e *statestore.Entry, d *timers.Delayed) bool {
	c, m := &x.Scope.CatchUp, &d.Message
	if x.Scope.HeldAt != 0 { // a replay decides when timers fire
		return false
	}
	if isDeadline(d) && !x.Timers.Recent.Allows(e, d.Due, c.Awaits(m.Ext)) {
		c.Overdue.Timers = true
		return c.Active
	}
	if d.Due <= c.Alarms {
		m.Ext = c.Mark(m.Ext)
	}
	return false
}

// timerBatch returns the batch for a timer, or nil for a message that must go through a queue.
func (x *Executor) timerBatch(d *timers.Delayed) *plain.Invocation {
	m := &d.Message
	if !d.IsTimer() || int(m.Target) >= len(x.Scope.Plan.Functions) {
		return nil
	}
	module := x.Scope.Plan.Functions[m.Target].Module
	if module < 0 || len(m.Ext) > 0 && x.Scope.Plan.Functions[m.Target].Rejects(m) != "" {
		return nil // collect fails such messages
	}
	return &x.batches[module]
}

// addTimer adds a timer to a batch, bypassing the queue, so that any message that ran earlier could
// still have cancelled it. If its address is parked, the timer is parked too.
func (x *Executor) addTimer(b *plain.Invocation, d *timers.Delayed, hash uint64) {
	m := &d.Message
	m.Key, m.Value, m.Ext = x.timerBytes.Keep(m.Key), x.timerBytes.Keep(m.Value), x.timerBytes.Keep(m.Ext) // the entry is about to be deleted
	m.SenderKey = m.Key
	if f := &x.Scope.Plan.Functions[m.Target]; f.Workflow == nil && functions.Ext(m.Ext, functions.TagWindowTimer) == nil {
		x.Queue.Firing(m, x.timerBytes.Keep(d.Token))
	}
	if x.Queue.ParkIfBlocked(m) {
		x.Queue.Reconsider(m)
		return
	}
	x.Scope.Expose()
	b.Add(m, hash)
}

// contains reports whether e was already sent. A message scheduled twice for one time has two
// alarms.
func contains(sent []statestore.Entry, e *statestore.Entry) bool {
	for i := range sent {
		if sent[i].Hash == e.Hash && sent[i].Group == e.Group && string(sent[i].Key) == string(e.Key) {
			return true
		}
	}
	return false
}
