package taskmanager

import (
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/planted"
)

// idleWait is how long a task with nothing due sleeps: it is woken by events, so any long time does.
const idleWait = time.Hour

// retries holds the addresses whose head message failed and waits for its next attempt, with everything that came for
// them since. The message stays at the head until its effects apply or it is dead-lettered, so order is kept, and a failing
// address does not stop its neighbours. Times are those of task.steady, so that a clock that is set back holds nobody up.
type retries struct {
	blocked map[string]*blockedAddress
	order   []*blockedAddress // the same, in the order in which they failed: in a map's no seed of the simulation would replay
	due     int64             // of the earliest; 0 is none
	next    int64             // when they are looked through again at the earliest
	bytes   int               // of all that is held, with blockedBytes for each address
}

// blockedBytes is what a blocked address takes beside its messages. There may be very many with a short message each.
const blockedBytes = 256

// parkedLimit is how much may wait behind failed messages before the ingress is held back: many addresses with a few
// messages each, while one that is hot and fails for long cannot fill the memory, nor every snapshot.
const parkedLimit = 32 << 20

type blockedAddress struct {
	name  string
	due   int64
	queue mailbox
}

func addressKey(b []byte, m *functions.Message) []byte {
	b = append(b, byte(m.Target), byte(m.Target>>8))
	return append(b, m.Key...)
}

// holds says whether the message's address is blocked, and then queues it there.
func (r *retries) holds(m *functions.Message) bool {
	if len(r.blocked) == 0 || planted.Is(planted.FailureOvertaken) {
		return false
	}
	var buffer [128]byte
	address, ok := r.blocked[string(addressKey(buffer[:0], m))]
	if !ok && planted.Is(planted.FailureHoldsOthers) {
		address, ok = r.order[0], true
	}
	if ok {
		address.queue.append(m)
		r.bytes += m.Size()
	}
	return ok
}

// block parks a failed message and its address until due.
func (r *retries) block(m *functions.Message, due int64) {
	if r.blocked == nil {
		r.blocked = map[string]*blockedAddress{}
	}
	address := &blockedAddress{name: string(addressKey(nil, m)), due: due, queue: mailbox{tight: true}}
	address.queue.append(m)
	r.bytes += m.Size() + blockedBytes
	r.blocked[address.name], r.order = address, append(r.order, address)
	if r.due == 0 || due < r.due {
		r.due = due
	}
}

// wait is how long the task may sleep.
func (r *retries) wait(now int64) time.Duration {
	if r.due == 0 {
		return idleWait
	}
	return max(time.Duration(max(r.due, r.next)-now)*time.Millisecond, 0)
}

// capture returns the parked messages for a snapshot, heads first.
func (r *retries) capture() []part {
	if planted.Is(planted.ParkedNotInTheEpoch) {
		return nil
	}
	var captured []part
	for _, address := range r.order {
		captured = runParts(captured, address.queue.chunks)
	}
	return captured
}

// looksPerMilli bounds how often blocked addresses are looked through for those that are due, which takes some 50 ns each: a hundred thousand of them are late by up to
// 0.1 s, and take a twentieth of the time.
const looksPerMilli = 1000

// returning is how many bytes of parked messages have come back and not run yet.
func (t *task) returning() int { return max(t.woken-t.mailbox.place, 0) }

// wakeRetries brings the messages of addresses that are due back, ahead of the mailbox. They take turns with delayed messages, see
// sendDue, and with the mailbox, of which as many bytes run as came back, up to pollLimit, if it has them: functions that take longer
// to fail than they wait for the next attempt would keep it from running.
func (t *task) wakeRetries() {
	r := &t.retries
	if r.due == 0 || max(r.due, r.next) > t.steady || t.returning() > 0 || t.mailbox.place < t.served && t.mailbox.head() > 0 {
		return
	}
	r.due = 0
	var first [][]byte
	r.order = slices.DeleteFunc(r.order, func(address *blockedAddress) bool {
		if address.due > t.steady {
			if r.due == 0 || address.due < r.due {
				r.due = address.due
			}
			return false
		}
		delete(r.blocked, address.name)
		r.bytes -= address.queue.bytes + blockedBytes
		first = append(first, address.queue.chunks...)
		return true
	})
	r.next = t.steady + int64(len(r.blocked)/looksPerMilli)
	t.woken = t.mailbox.place
	t.mailbox.prepend(first)
	t.served = t.woken + min(t.returning(), pollLimit)
	t.worked = true
}

// fail decides what becomes of a message whose invocation failed: another attempt later, or the dead-letter topic.
func (t *task) fail(m *functions.Message, cause string) error {
	t.stats.failures.Add(1)
	t.meter.failed(t, m.Target)
	t.spans.failed(m, cause)
	function := &t.program.functions[m.Target]
	if m.Kind == functions.KindMigrate { // the values stay as they were, and whoever asked looks for what is left
		t.logMessage("state is not migrated", "address", short(function.name.String()+"/"+string(m.Key)), "cause", short(firstLine(cause)))
		t.changed()
		return nil
	}
	m.Attempts++
	if int(m.Attempts) < function.retry.Attempts {
		wait := function.retry.Backoff << (m.Attempts - 1)
		if wait > function.retry.MaxBackoff || wait <= 0 {
			wait = function.retry.MaxBackoff
		}
		t.retries.block(m, t.steady+max(wait.Milliseconds(), 1))
		return nil
	}
	text := cause
	if m.Kind == functions.KindRequest {
		answer := failureAnswer(function.name.String(), m.Attempts, text)
		answer.Fuel = t.share
		if err := t.answer(m, answer); err != nil {
			return err
		}
	}
	letter := letter{
		topic: function.deadLetter, cluster: t.program.deadLetterCluster, key: m.Key, value: m.Value, ext: headersOf(m.Ext), cause: text, where: origin(m.Ext),
		function: function.name.String(), address: string(m.Key), attempts: int(m.Attempts),
		kind: m.Kind, idempotency: string(functions.Ext(m.Ext, functions.TagIdempotency)), valueType: string(functions.Ext(m.Ext, functions.TagType)),
	}
	if functions.Ext(m.Ext, functions.TagTombstone) != nil {
		letter.value = nil // an encoded message has an empty value instead
	}
	return t.bury(&letter)
}
