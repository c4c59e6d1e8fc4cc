package inputlog

import (
	"bytes"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/identity"
)

// This file lets a replay recognize a timer by its cause and its delay. The cause is the timer's origin,
// or the position of a workflow's sleep. A sleep without a position has its step number instead.

// AppendDelay adds tags.Delay to the extensions of a timer.
func AppendDelay(ext []byte, millis int64) []byte {
	var b [8]byte
	return functions.AppendExt(ext, tags.Delay, le.AppendUint64(b[:0], uint64(millis)))
}

// AppendSleep adds tags.Sleep to the extensions of a timer, unless the position is 0.
func AppendSleep(ext []byte, run, position uint64) []byte {
	if position == 0 {
		return ext
	}
	var b [16]byte
	return functions.AppendExt(ext, tags.Sleep, le.AppendUint64(le.AppendUint64(b[:0], run), position))
}

// SetTimer makes e the firing of a timer, which has the key name in the state. Message.SenderKey has
// its tags.Sleep, because 0.6.0 compares all extensions.
func (e *Entry) SetTimer(name []byte, d *delayed.Entry) {
	m := &d.Message
	e.Kind, e.Flags, e.Source = Timer, 0, nil
	e.Message = functions.Message{
		Target: m.Sender, Key: m.SenderKey, SenderKey: functions.Ext(m.Ext, tags.Sleep), Value: name, Time: d.Due,
		Ext: appendTags(e.Message.Ext[:0], m.Ext, tags.Origin, tags.Step, tags.Delay),
	}
}

func appendTags(to, ext []byte, wanted ...functions.Tag) []byte {
	for tag, value := range functions.Exts(ext) {
		if slices.Contains(wanted, tag) {
			to = functions.AppendExt(to, tag, value)
		}
	}
	return to
}

// IsSleep reports whether a firing has the position of a sleep. Its name then depends on the run's other steps.
func (e *Entry) IsSleep() bool { return len(e.Message.SenderKey) > 0 }

// Cause returns the cause of a firing.
func (e *Entry) Cause() []byte {
	if e.IsSleep() {
		return functions.AppendExt(nil, tags.Sleep, e.Message.SenderKey)
	}
	return identity.Without(e.Message.Ext, tags.Delay)
}

// Causes returns each Cause that an earlier firing of a timer can have.
func Causes(d *delayed.Entry) [][]byte {
	causes := [][]byte{appendTags(nil, d.Message.Ext, tags.Origin, tags.Step)}
	if sleep := appendTags(nil, d.Message.Ext, tags.Sleep); sleep != nil {
		causes = append(causes, sleep)
	}
	return causes
}

// DelayIn returns the delay in the extensions of a timer or a firing.
func DelayIn(ext []byte) (millis int64, found bool) {
	if b := functions.Ext(ext, tags.Delay); len(b) == 8 {
		return int64(le.Uint64(b)), true
	}
	return 0, false
}

// IsTimer reports whether d is the timer of e: the restored one, or one that repeats it.
func (e *Entry) IsTimer(d *delayed.Entry) bool {
	cause := e.Cause()
	if !slices.ContainsFunc(Causes(d), func(own []byte) bool { return bytes.Equal(own, cause) }) {
		return false
	}
	if delay, found := DelayIn(e.Message.Ext); found {
		return RepeatsDelay(d, delay)
	}
	_, found := DelayIn(d.Message.Ext)
	return !found && d.Due == e.Message.Time
}

// RepeatsDelay reports whether d has either the delay of a timer that has fired, or the shortest. A
// timer for a fixed time has that in a replay, because its time has passed.
func RepeatsDelay(d *delayed.Entry, delay int64) bool {
	own, found := DelayIn(d.Message.Ext)
	return found && (own == delay || own <= 1)
}
