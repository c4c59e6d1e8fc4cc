package taskmanager

import (
	"bytes"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/buffers"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// dueMessages are sent at once: half a batch, so that timers leave room for what else came.
const dueMessages = batchMessages / 2

// dueBytes of late messages come to a full mailbox at once: a single one may be larger than all that it should hold.
const dueBytes = batchBytes / 2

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

// delay keeps a message in the state of the key group of its sender until it is due. With a token it takes the place of the one
// before.
func (t *task) delay(m *functions.Message, op *abi.Op) {
	group := functions.GroupOf(functions.Hash(m.SenderKey), t.groups)
	d := delayed{message: *m, due: t.now + op.Delay, token: op.Topic}
	if planted.Is(planted.DelayFromEventTime) {
		d.due = m.Time + op.Delay
	}
	if len(d.token) == 0 {
		g := t.alarms.group(group)
		g.number++
		d.number = g.number
	}
	entry := t.delayedEntry(group, &d)
	value := len(t.written)
	t.written = d.appendValue(t.written)
	entry.Value, entry.Present = t.written[value:], true
	t.writes = append(t.writes, entry)
	var tag [tagBytes]byte
	t.alarms.add(group, d.due, t.alarms.nameOf(entry.Key, &tag))
}

// cancelDelayed deletes the delayed message that an address has under a token, if there is one.
func (t *task) cancelDelayed(function uint16, key, token []byte) {
	d := delayed{message: functions.Message{Sender: function, SenderKey: key}, token: token}
	t.writes = append(t.writes, t.delayedEntry(functions.GroupOf(functions.Hash(key), t.groups), &d))
}

// delayedEntry is where a delayed message is in the state. Its key is valid until the next batch.
func (t *task) delayedEntry(group functions.KeyGroup, d *delayed) statestore.Entry {
	name := len(t.written)
	t.written = d.appendName(t.written)
	return delayedAt(group, t.written[name:len(t.written):len(t.written)])
}

// delayedAt is the entry of a name.
func delayedAt(group functions.KeyGroup, name []byte) statestore.Entry {
	return statestore.Entry{Group: group, State: functions.DelayedState, Hash: functions.Hash(name), Key: name}
}

// sendDue sends the delayed messages that are due, the earliest first, as far as there is room. Each leaves the state in the
// step in which it is sent, so that both are in the same epoch. Batches are empty when it begins.
//
// Timers pass the mailbox by, and parked messages come back ahead of it. Both wait until what came back before, which is all up to
// t.woken, has run; then timers go first. So none overtakes an older one of its address that was parked, and functions that fail all
// the time do not keep timers out. A full mailbox takes late messages once all has run that it held at the last ones, up to t.lap:
// those who keep it full do not keep them out, and it does not grow by them.
func (t *task) sendDue() error {
	if t.returning() > 0 {
		return nil
	}
	for range pollRecords / dueMessages {
		if t.alarms.due() > t.now || !t.takesMessages() && !t.takesLate() {
			break
		}
		var room [dueMessages]rung
		rang, err := t.sendRung(t.alarms.next(t.now, room[:]))
		if err != nil {
			return err
		}
		t.lap = t.mailbox.end()
		if rang { // the batches run before the next timers
			break
		}
	}
	return t.pruneAlarms()
}

// takesLate tells that delayed messages are late, and may come though the mailbox is full or much is parked.
func (t *task) takesLate() bool { return t.alarms.due() <= t.now-lateMillis && t.roomForLate() }

// roomForLate tells that late messages may come. One address that fails, and for which peers send all that they have credit for, does
// not keep those of others out: as much again may be parked of late ones.
func (t *task) roomForLate() bool {
	return t.mailbox.place >= t.lap && t.retries.bytes < 2*parkedLimit+len(t.in)*window() && t.drains()
}

// sendRung sends the messages of alarms, and deletes them. It tells whether timers were among them.
func (t *task) sendRung(alarms []rung) (rang bool, err error) {
	found, err := t.due.find(t, alarms)
	if err != nil {
		return false, err
	}
	sent, room := t.due.sent[:0], max(pollLimit, t.mailbox.bytes+dueBytes)
	last, earlier := int64(0), 0 // the time of the last one, and how many of sent were due before it
	var d delayed
	for _, f := range found {
		e := f.entry
		if err := d.parse(e.Key, e.Value); err != nil {
			return false, fmt.Errorf("key group %d: %w", e.Group, err)
		}
		if d.due != alarms[f.alarm].due {
			continue
		}
		if d.due != last {
			last, earlier = d.due, len(sent)
		}
		if contains(sent[earlier:], e) {
			continue
		}
		b, hash := t.timerBatch(&d), functions.Hash(d.message.Key)
		if b != nil && !b.takesTimer(&d.message, hash) || b == nil && t.mailbox.bytes >= room {
			for _, a := range alarms[f.alarm:] {
				t.alarms.add(a.group, a.due, a.name)
			}
			break
		}
		if b == nil {
			t.deliver(&d.message)
		} else {
			t.ring(b, &d.message, hash)
		}
		rang = rang || b != nil
		e.Present, e.Value = false, nil
		sent = append(sent, *e)
	}
	if t.due.sent = sent; len(sent) == 0 {
		return rang, nil
	}
	t.worked = true
	t.changed()
	if planted.Is(planted.SentTimerStays) {
		return rang, nil
	}
	return rang, t.state.Write(sent)
}

// timerBatch is the batch for a timer, which is what an address sends to itself under a token, and nil for other messages.
func (t *task) timerBatch(d *delayed) *batch {
	m := &d.message
	if len(d.token) == 0 || m.Target != m.Sender || string(m.Key) != string(m.SenderKey) || int(m.Target) >= len(t.program.functions) {
		return nil
	}
	module := t.program.functions[m.Target].module
	if module < 0 {
		return nil // the mailbox is where such messages fail
	}
	return &t.batches[module]
}

// takesTimer tells whether a timer has a place in this batch: never behind another message of its address, which may take it back.
func (b *batch) takesTimer(m *functions.Message, hash uint64) bool {
	return !b.full() && *b.place(m, hash) == 0
}

// ring puts a timer into the batch that is being made, ahead of the mailbox. So whatever ran before it was in time to take it back.
// Only behind a failed message that is tried again it waits as others do.
func (t *task) ring(b *batch, m *functions.Message, hash uint64) {
	if t.retries.holds(m) {
		return
	}
	m.Key, m.Value, m.Ext = t.timers.keep(m.Key), t.timers.keep(m.Value), t.timers.keep(m.Ext) // views that outlive the entry
	m.SenderKey = m.Key
	t.awaitOpenEpoch()
	b.add(m, hash)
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
	if *c = (*c)[:0]; cap(*c) > 4*batchBytes {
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

// pruneAlarms drops alarms whose messages are gone, one key group in a turn, when there are twice as many as after the last time.
// Otherwise a message that is replaced with every event would leave one for each until the last is due.
func (t *task) pruneAlarms() error {
	a := &t.alarms
	if a.hand == 0 {
		if a.count <= a.limit {
			return nil
		}
		if int64(a.count) < 2*t.state.State(functions.DelayedState).Keys { // most are there
			a.limit = 2 * a.count
			return nil
		}
		a.hand = len(a.groups)
	}
	a.hand--
	if a.hand == 0 {
		defer func() { a.limit = max(2*a.count, minAlarms) }()
	}
	g := a.groups[a.hand]
	if g == nil {
		return nil
	}
	var err error
	a.change(a.hand, g, func() { *g, err = t.pruned(a.from+functions.KeyGroup(a.hand), g) })
	return err
}

// pruned takes all alarms of a key group off, and returns those whose messages are due when they say, one for each.
func (t *task) pruned(group functions.KeyGroup, g *groupAlarms) (kept groupAlarms, err error) {
	kept.number = g.number
	var room [batchMessages]rung
	var d delayed
	var names []byte
	var seen namesAt
	for g.count > 0 {
		alarms := room[:min(g.count, len(room))]
		names = names[:0]
		for i := range alarms {
			name, due := len(names), g.first()
			names = g.next(names)
			alarms[i] = rung{group, due, names[name:]}
		}
		found, err := t.due.find(t, alarms)
		if err != nil {
			return kept, err
		}
		for _, f := range found {
			if err := d.parse(f.entry.Key, f.entry.Value); err != nil {
				return kept, fmt.Errorf("key group %d: %w", group, err)
			}
			if a := &alarms[f.alarm]; d.due == a.due && seen.first(a.due, a.name) {
				kept.add(a.due, a.name)
			}
		}
	}
	return kept, nil
}

// namesAt are those of the alarms of one time. Most times have one, which needs no map.
type namesAt struct {
	due    int64
	name   []byte
	others map[string]bool
}

// first notes an alarm, which is not earlier than the last, and says whether it is the first of its time and name.
func (n *namesAt) first(due int64, name []byte) bool {
	if due != n.due {
		*n = namesAt{due: due, name: append(n.name[:0], name...)}
		return true
	}
	if bytes.Equal(name, n.name) || n.others[string(name)] {
		return false
	}
	if n.others == nil {
		n.others = map[string]bool{}
	}
	n.others[string(name)] = true
	return true
}
