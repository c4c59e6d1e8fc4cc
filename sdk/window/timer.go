package window

import "encoding/binary"

// Action is what a timer does. It is also the timing of a Firing.
type Action uint8

// Values of Action.
const (
	OnTime  Action = iota // the window has ended
	Early                 // the window is still open
	Late                  // the window got a message within its allowed lateness
	Cleanup               // the allowed lateness has passed
)

// Timer identifies a pending action of a window.
type Timer struct {
	Action Action
	ID     int64 // the window's end, or a pane of a session
	At     int64 // Early: the due time. Cleanup: the window's end
}

// timerMark starts a stored timer. It is not valid UTF-8, so it differs from a function's tokens.
const timerMark = 0xF8

// Append appends the stored form of the timer: a byte for the action, and two varints.
func (t Timer) Append(b []byte) []byte {
	return binary.AppendVarint(binary.AppendVarint(append(b, timerMark|byte(t.Action)), t.ID), t.At)
}

// ParseTimer decodes the result of Append, and reports whether b is one.
func ParseTimer(b []byte) (t Timer, ok bool) {
	if len(b) == 0 || b[0]&^byte(Cleanup) != timerMark {
		return t, false
	}
	id, n := binary.Varint(b[1:])
	if n <= 0 {
		return t, false
	}
	at, m := binary.Varint(b[1+n:])
	return Timer{Action(b[0]) & Cleanup, id, at}, m > 0 && 1+n+m == len(b)
}
