package taskmanager

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/buffers"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/exchange"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// dueBytes of late messages come to a full mailbox at once: a single one may be larger than all that it should hold.
const dueBytes = batch.MaxBytes / 2

// lateMillis is how late delayed messages may be before the ingress waits for them: behind an outage, what comes from there would have
// them fall ever further behind.
const lateMillis = 1000

// checkDelay says whether a message that can be sent can be delayed too.
func checkDelay(op *abi.Op) error {
	if op.Delay < 1 || op.Delay > abi.MaxDelay {
		return fmt.Errorf("send to %s: delayed by %d ms; it must be 1 to %d, which are ten years", op.Target, op.Delay, int64(abi.MaxDelay))
	}
	if len(op.Topic) == 0 {
		return nil
	}
	return checkToken(op.Topic)
}

func checkToken(token []byte) error {
	if len(token) == 0 || len(token) > abi.MaxToken {
		return fmt.Errorf("a token of a delayed message has %d bytes; it must have 1 to %d", len(token), abi.MaxToken)
	}
	return nil
}

// delay stores a message in its sender's key group until it is due.
func (t *task) delay(m *functions.Message, op *abi.Op) {
	d := timers.Delayed{Message: *m, Due: t.scope.Now + op.Delay, Token: op.Topic}
	if planted.Is(planted.DelayFromEventTime) {
		d.Due = m.Time + op.Delay
	}
	t.writes = append(t.writes, t.timers.Schedule(t.scope.GroupOf(m.SenderKey), &d))
}

// cancelDelayed deletes an address's delayed message with the given token, if there is one.
func (t *task) cancelDelayed(function uint16, key, token []byte) {
	t.writes = append(t.writes, t.timers.Cancel(t.scope.GroupOf(key), function, key, token))
}

// sendDue sends the delayed messages that are due, the earliest first, as far as there is room. Each leaves the state in the
// step in which it is sent, so that both are in the same epoch. Batches are empty when it begins.
//
// Timers pass the mailbox by, and parked messages come back ahead of it. Both wait until what came back before, which is all up to
// t.woken, has run; then timers go first. So none overtakes an older one of its address that was parked, and functions that fail all
// the time do not keep timers out. A full mailbox takes late messages once all has run that it held at the last ones, up to t.lap:
// those who keep it full do not keep them out, and it does not grow by them.
func (t *task) sendDue() error {
	if t.queue.Released() > 0 {
		return nil
	}
	for range pollRecords / timers.Burst {
		if t.timers.Due() > t.scope.Now || !t.takesMessages() && !t.takesLate() {
			break
		}
		var room [timers.Burst]timers.Alarm
		rang, err := t.sendRung(t.timers.Next(t.scope.Now, room[:]))
		if err != nil {
			return err
		}
		t.lap = t.queue.End()
		if rang { // the batches run before the next timers
			break
		}
	}
	return t.timers.Prune(t.state, t.scope.Now)
}

// takesLate tells that delayed messages are late, and may come though the mailbox is full or much is parked.
func (t *task) takesLate() bool { return t.timers.Due() <= t.scope.Now-lateMillis && t.roomForLate() }

// roomForLate tells that late messages may come. One address that fails, and for which peers send all that they have credit for, does
// not keep those of others out: as much again may be parked of late ones.
func (t *task) roomForLate() bool {
	return t.queue.Position() >= t.lap && t.queue.ParkedBytes() < 2*queue.ParkedLimit+t.scope.Tasks*exchange.Window() && t.drains()
}

// sendRung sends the messages of alarms, and deletes them. It tells whether timers were among them.
func (t *task) sendRung(alarms []timers.Alarm) (rang bool, err error) {
	found, err := t.timers.Find(t.state, t.scope.Now, alarms)
	if err != nil {
		return false, err
	}
	sent, room := t.fired[:0], max(queue.IngressLimit, t.queue.Bytes()+dueBytes)
	last, earlier := int64(0), 0 // the time of the last one, and how many of sent were due before it
	var d timers.Delayed
	for _, f := range found {
		e := f.Entry
		if err := d.Parse(e.Key, e.Value); err != nil {
			return false, fmt.Errorf("key group %d: %w", e.Group, err)
		}
		if d.Due != alarms[f.Alarm].Due {
			continue
		}
		if d.Due != last {
			last, earlier = d.Due, len(sent)
		}
		if contains(sent[earlier:], e) {
			continue
		}
		b, hash := t.timerBatch(&d), functions.Hash(d.Message.Key)
		if b != nil && (b.Full() || b.Has(&d.Message, hash)) || b == nil && t.queue.Bytes() >= room {
			t.timers.Requeue(alarms[f.Alarm:])
			break
		}
		if b == nil {
			t.deliver(&d.Message)
		} else {
			t.ring(b, &d.Message, hash)
		}
		rang = rang || b != nil
		e.Present, e.Value = false, nil
		sent = append(sent, *e)
	}
	if t.fired = sent; len(sent) == 0 {
		return rang, nil
	}
	t.scope.Worked = true
	t.scope.Changed()
	if planted.Is(planted.SentTimerStays) {
		return rang, nil
	}
	return rang, t.state.Write(sent)
}

// timerBatch is the batch for a timer, which is what an address sends to itself under a token, and nil for other messages.
func (t *task) timerBatch(d *timers.Delayed) *invocation {
	m := &d.Message
	if !d.IsTimer() || int(m.Target) >= len(t.scope.Plan.Functions) {
		return nil
	}
	module := t.scope.Plan.Functions[m.Target].Module
	if module < 0 {
		return nil // the mailbox is where such messages fail
	}
	return &t.batches[module]
}

// ring puts a timer into the batch that is being made, ahead of the mailbox. So whatever ran before it was in time to take it back.
// Only behind a failed message that is tried again it waits as others do.
func (t *task) ring(b *invocation, m *functions.Message, hash uint64) {
	if t.queue.ParkIfBlocked(m) {
		return
	}
	m.Key, m.Value, m.Ext = t.timerBytes.keep(m.Key), t.timerBytes.keep(m.Value), t.timerBytes.keep(m.Ext) // views that outlive the entry
	m.SenderKey = m.Key
	t.scope.Expose()
	b.Add(m, hash)
}

// scratch is memory for bytes that are needed until batches have run. What was cut from it before it grew stays as it is.
type scratch []byte

func (c *scratch) keep(b []byte) []byte {
	at := len(*c)
	*c = append(*c, b...)
	return (*c)[at:len(*c):len(*c)]
}

// recycle ends all views, and keeps no more room than usual batches take.
func (c *scratch) recycle() {
	buffers.Spoil(*c)
	if *c = (*c)[:0]; cap(*c) > 4*batch.MaxBytes {
		*c = nil
	}
}

// contains finds an entry that was sent already: a message that was delayed twice to the same time has two alarms.
func contains(sent []statestore.Entry, e *statestore.Entry) bool {
	for i := range sent {
		if sent[i].Hash == e.Hash && sent[i].Group == e.Group && string(sent[i].Key) == string(e.Key) {
			return true
		}
	}
	return false
}
