package weir

import (
	"errors"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// EventTime gives a registered function a watermark and lets it set timers with [Call.At]. Call it
// from init, after [Handle].
//
// A function's watermark waits for the timers of the event-time functions registered before it, so
// their messages are never late. If timers of other functions cause messages to this one, name those
// functions in after.
func EventTime(function string, after ...string) {
	if !registered.has(function) {
		panic("weir: EventTime(" + quoted(function) + "): register the function first")
	}
	f := registered.function(function)
	f.eventTime = true
	for _, name := range after {
		f.after = appendQuoted(comma(f.after, len(f.after)), name)
	}
	registered.require(abi.FeatureEventTime)
}

// describeRole appends the fields that mark a step or an event-time function.
func (f *function) describeRole(b []byte) []byte {
	if f.step {
		b = append(b, `,"step":true`...)
	}
	if f.eventTime {
		b = append(f.describeOrder(append(b, `,"eventTime":{"after":[`+string(f.after)+`]`...)), '}')
	}
	return b
}

// Watermark returns the time up to which all on-time messages have been processed. It never
// decreases, and is before 1970 until the first watermark. The invocation fails unless the function
// was passed to [EventTime].
//
// If [Call.InOrder] is true, it follows the key's own messages: it is 1 ms before the time of a message,
// or the time of a timer. It can then be lower than what an earlier request saw.
func (c *Call) Watermark() time.Time { return time.UnixMilli(watermark(c)) }

// Late reports whether the message's event time is at or before the watermark. That is always true
// of an event-time timer.
func (c *Call) Late() bool { return c.pass.Time() <= watermark(c) }

// InputEnded reports whether the watermark is at its maximum because bounded input has ended. Every
// event-time timer is then due, so a timer that sets itself again must stop.
func (c *Call) InputEnded() bool { return watermark(c) == abi.EndOfTime }

func watermark(c *Call) int64 {
	watermark, ok := abi.Watermark(c.pass.Ext())
	if !ok {
		c.fail(errors.New(c.function.name + " has no watermark; call weir.EventTime(" + quoted(c.function.name) + ") in init"))
	}
	return watermark
}

// At starts a message that is sent when the function's watermark reaches t, or at once if it
// already has. The message has t as its event time. It shares its tokens with [Call.After].
//
//	c.At(c.EventTime().Add(time.Hour)).Token("close").SendString("shop/cart#close", c.Key(), "")
func (c *Call) At(t time.Time) Later {
	watermark(c)
	return Later{call: c, kind: abi.At, delay: eventMillis(c, t)}
}

// SetEventTime sets the event time of the messages and step outputs that follow in this invocation.
// By default they inherit [Call.EventTime].
func (c *Call) SetEventTime(t time.Time) {
	c.pass.Op(&abi.Op{Kind: abi.Stamp, Delay: eventMillis(c, t)})
}

var errEventTime = errors.New("an event time must be in the years 1970 to 9999")

func eventMillis(c *Call, t time.Time) int64 {
	if seconds := t.Unix(); seconds < 0 || seconds > abi.EndOfTime/1000 {
		c.fail(errEventTime)
	}
	return t.UnixMilli()
}
