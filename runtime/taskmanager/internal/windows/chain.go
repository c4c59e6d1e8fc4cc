package windows

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// revisionLifetime is how long a revision outlives its window, for messages that are still on their
// way, such as those that wait for a service or a redrive.
const revisionLifetime = 7 * 24 * time.Hour

// origin is the value of functions.TagFiring.
type origin struct {
	forwarding window.Forwarding
	function   uint16
	end        int64
	revision   uint64
	key        []byte
}

const originHeader = 19

func (o *origin) appendExt(ext []byte) []byte {
	le := binary.LittleEndian
	b := le.AppendUint16(append(make([]byte, 0, 64), byte(o.forwarding)), o.function)
	b = le.AppendUint64(le.AppendUint64(b, uint64(o.end)), o.revision)
	return functions.AppendExt(ext, functions.TagFiring, append(b, o.key...))
}

// originOf returns the origin of a message. Its forwarding is window.Final if there is none.
func originOf(m *functions.Message) origin {
	b, le := functions.Ext(m.Ext, functions.TagFiring), binary.LittleEndian
	if len(b) <= originHeader || len(b) > originHeader+keyed.MaxKeyBytes { // a dead letter may have been edited
		return origin{}
	}
	return origin{window.Forwarding(b[0]), le.Uint16(b[1:]), int64(le.Uint64(b[3:])), le.Uint64(b[11:]), b[originHeader:]}
}

// chains makes a window add only the last firing of another.
//
// A firing that may be repeated has an origin, which the executor copies to the messages that it
// causes. A window that receives a provisional message does not add it, but returns it to the origin's
// address. There it waits as a timer until that window expires, and is then sent again if its revision
// is still the window's. So a later firing need not send the same messages, or to the same keys, and a
// window that feeds no other stores nothing until a late message corrects it.
type chains struct {
	task     *Config
	store    *paneStore // open for the current address
	warnings *warnings
}

// firingExt returns the extensions for a firing of the address of m.
func (c chains) firingExt(m *functions.Message, f *window.Firing) []byte {
	function := &c.task.Scope.Plan.Functions[m.Target]
	from := origin{forwarding: window.ForwardingOf(function.Windows, function.Edition, f.Timing), function: m.Target, end: f.End, key: m.Key}
	if from.forwarding == window.Final {
		return fireExt
	}
	if from.forwarding == window.Provisional && (f.Timing == window.Late || c.revision(f.End) > 0) {
		from.revision = c.revise(f.End)
	}
	at := len(c.store.memory)
	c.store.memory = from.appendExt(append(c.store.memory, fireExt...))
	return slices.Clip(c.store.memory[at:])
}

// revision returns how often the result of the window with this end has been replaced.
func (c chains) revision(end int64) uint64 {
	n, _ := binary.Uvarint(c.store.Read(nil, window.RevisionID(end), 1)[0])
	return n
}

// revise voids a window's firings so far, and returns the new revision.
func (c chains) revise(end int64) uint64 {
	n := c.revision(end) + 1
	c.store.Write(window.RevisionID(end), binary.AppendUvarint(nil, n))
	return n
}

// retire lets the revision of an expired window expire too.
func (c chains) retire(end int64) {
	if n := c.revision(end); n > 0 {
		c.store.Write(window.RevisionID(end), binary.AppendUvarint(nil, n))
		writes := *c.task.Writes
		writes[len(writes)-1].Expires = c.task.Scope.Now + revisionLifetime.Milliseconds()
	}
}

// intercept reports whether a message for a window function must not be added now, and disposes of
// it if so.
func (c chains) intercept(m *functions.Message) bool {
	from, all := originOf(m), c.task.Scope.Plan.Functions
	switch {
	case from.forwarding == window.Final || !AddsToPane(m) || int(from.function) >= len(all):
		return false
	case from.forwarding == window.Repeated:
		c.warnings.repeated(from.function, m)
		return false
	case from.forwarding == window.Preview:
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

// settle handles a message that intercept has returned, and later its timer. Even if the window has
// expired, the message first becomes a timer, so that it follows a late firing that is still pending.
func (c chains) settle(o *window.Operator, m *functions.Message, from origin) error {
	var result functions.Message
	if _, err := functions.ParseMessage(m.Value, &result); err != nil {
		return fmt.Errorf("key group %d: decode a window's provisional result: %w", c.store.group, err)
	}
	s, due := c.task.Scope, window.Expiry(o.Spec, from.end)
	switch {
	case from.revision < c.revision(from.end):
	case m.Sender != functions.NoSender && due <= o.Watermark:
		c.task.Executor.Deliver(result)
	default:
		d := timers.Delayed{Message: *m, Due: due, Event: true}
		d.Message.Sender, d.Message.SenderKey = m.Target, m.Key
		*c.task.Writes = append(*c.task.Writes, c.task.Timers.Schedule(c.store.group, &d))
		s.Chains = s.Chains.With(checkpoint.Chain{
			From: string(s.Plan.Functions[m.Target].NameBytes), To: string(s.Plan.Functions[result.Target].NameBytes), Lag: window.Lag(o.Spec), Until: due,
		})
	}
	return nil
}
