package inputlog

import (
	"bytes"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/identity"
)

// This file lets a replay recognize a timer that has fired. A timer repeats a firing if it has
//
//   - its cause and its delay. The cause is the timer's origin, or the step number of a workflow's sleep.
//   - its cause and the shortest delay, which a timer for a fixed time gets after that time.
//   - its position, if both are sleeps that have one. Equal delays of one step then mean nothing.
//   - its run and its due time, if both are such sleeps.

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

// SleepIn returns the run and the position in the extensions of a timer, and whether it has them.
func SleepIn(ext []byte) (Subject, bool) {
	if b := functions.Ext(ext, tags.Sleep); len(b) == 16 {
		return Subject{le.Uint64(b), le.Uint64(b[8:])}, true
	}
	return Subject{}, false
}

// AppendNew adds tags.NewSleep to the extensions of a timer.
func AppendNew(ext []byte, restore int64) []byte {
	var b [8]byte
	return functions.AppendExt(ext, tags.NewSleep, le.AppendUint64(b[:0], uint64(restore)))
}

// IsNew reports whether work that is new since a restore has set a timer, which thus repeats no firing.
func IsNew(d *delayed.Entry, restore int64) bool {
	b := functions.Ext(d.Message.Ext, tags.NewSleep)
	return len(b) == 8 && int64(le.Uint64(b)) == restore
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
func (e *Entry) IsSleep() bool { return len(e.Message.SenderKey) == 16 }

// Identity is a cause or a position, and the delay that a timer with it must have; see RepeatsDelay.
type Identity struct {
	Cause []byte
	Delay int64
}

// Identities returns those of a firing, which must have a delay.
func (e *Entry) Identities() []Identity {
	cause := identity.Without(e.Message.Ext, tags.Delay)
	delay, _ := DelayIn(e.Message.Ext)
	if e.IsSleep() {
		return []Identity{{functions.AppendExt(nil, tags.Sleep, e.Message.SenderKey), delay}, {cause, 0}}
	}
	return []Identity{{cause, delay}}
}

// Causes returns each Identity.Cause that an earlier firing of a timer can have, the position first.
func Causes(d *delayed.Entry) (causes [][]byte) {
	if sleep := appendTags(nil, d.Message.Ext, tags.Sleep); sleep != nil {
		causes = append(causes, sleep)
	}
	return append(causes, appendTags(nil, d.Message.Ext, tags.Origin, tags.Step))
}

// DelayIn returns the delay in the extensions of a timer or a firing.
func DelayIn(ext []byte) (millis int64, found bool) {
	if b := functions.Ext(ext, tags.Delay); len(b) == 8 {
		return int64(le.Uint64(b)), true
	}
	return 0, false
}

// IsTimer reports whether d is the timer of e: the restored one, or one that repeats its cause or position.
func (e *Entry) IsTimer(d *delayed.Entry) bool {
	if _, found := DelayIn(e.Message.Ext); !found {
		return d.Due == e.Message.Time && bytes.Equal(appendTags(nil, d.Message.Ext, tags.Origin, tags.Step, tags.Delay), e.Message.Ext)
	}
	causes := Causes(d)
	return slices.ContainsFunc(e.Identities(), func(id Identity) bool {
		return slices.ContainsFunc(causes, func(own []byte) bool { return bytes.Equal(own, id.Cause) }) && RepeatsDelay(d, id.Delay)
	})
}

// IsDue reports whether d is a sleep of the run of e with the same due time.
func (e *Entry) IsDue(d *delayed.Entry) bool {
	return e.IsSleep() && d.Due == e.Message.Time && bytes.HasPrefix(functions.Ext(d.Message.Ext, tags.Sleep), e.Message.SenderKey[:8])
}

// RepeatsDelay reports whether d has either a delay or the shortest.
func RepeatsDelay(d *delayed.Entry, delay int64) bool {
	own, found := DelayIn(d.Message.Ext)
	return found && (own == delay || own <= 1)
}
