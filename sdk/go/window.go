package weir

import (
	"errors"
	"strconv"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// Windows says how the messages of each key are grouped. Time windows use event time by default.
type Windows struct{ spec abi.Windows }

// Tumbling returns consecutive windows of one size, aligned to the Unix epoch.
func Tumbling(size time.Duration) Windows { return Sliding(size, size) }

// Sliding returns overlapping windows of one size. A new one starts every slide.
func Sliding(size, slide time.Duration) Windows {
	return Windows{abi.Windows{Kind: abi.WindowSliding, Size: wholeMillis(size), Slide: wholeMillis(slide)}}
}

// Session returns windows that end when a key has had no message for the length of gap.
func Session(gap time.Duration) Windows {
	return Windows{abi.Windows{Kind: abi.WindowSession, Size: wholeMillis(gap)}}
}

// CalendarUnit is the length of a calendar window.
type CalendarUnit string

// Values of CalendarUnit.
const (
	Day     CalendarUnit = "day"
	Week    CalendarUnit = "week" // starts on Monday
	Month   CalendarUnit = "month"
	Quarter CalendarUnit = "quarter"
	Year    CalendarUnit = "year"
)

// Calendar returns consecutive windows that start at midnight in an IANA time zone, such as
// "Europe/Berlin". They follow daylight saving time, so a day can have 23 or 25 hours.
func Calendar(unit CalendarUnit, zone string) Windows { return SlidingCalendar(1, unit, zone) }

// SlidingCalendar returns overlapping windows of size units. A new one starts with every unit.
func SlidingCalendar(size int, unit CalendarUnit, zone string) Windows {
	return Windows{abi.Windows{Kind: abi.WindowCalendar, Size: int64(size), Slide: 1, Unit: string(unit), Zone: zone}}
}

// Count returns consecutive windows of size messages. An incomplete window never fires.
func Count(size int) Windows { return SlidingCount(size, size) }

// SlidingCount returns windows that fire every slide messages, with up to the last size messages.
func SlidingCount(size, slide int) Windows {
	return Windows{abi.Windows{Kind: abi.WindowCount, Size: int64(size), Slide: int64(slide)}}
}

// Offset shifts tumbling or sliding windows. It shifts calendar windows on the local clock, so
// weeks that start on Sunday have an offset of -24 hours.
func (w Windows) Offset(d time.Duration) Windows {
	w.spec.Offset = wholeMillis(d)
	return w
}

// ProcessingTime assigns and fires the windows by the server's clock.
func (w Windows) ProcessingTime() Windows {
	w.spec.ProcessingTime = true
	return w
}

// AllowedLateness keeps a window until the watermark is d past its end. A message that arrives
// meanwhile fires it again.
func (w Windows) AllowedLateness(d time.Duration) Windows {
	w.spec.Lateness = wholeMillis(d)
	return w
}

// FireEarly also fires the open windows that have changed, at this interval of processing time.
func (w Windows) FireEarly(every time.Duration) Windows {
	w.spec.Early = wholeMillis(every)
	return w
}

// wholeMillis panics instead of rounding, because a duration such as 60 usually lacks its unit.
func wholeMillis(d time.Duration) int64 {
	if d%time.Millisecond != 0 {
		panic("weir: the window duration " + d.String() + " is not a whole number of milliseconds; write it like 60*time.Second")
	}
	return d.Milliseconds()
}

// Window describes one firing of a window.
type Window struct {
	// Start and End are in UTC, or for calendar windows at the zone's offset from UTC. End is
	// exclusive. A count window spans its messages' times.
	Start, End time.Time
	Timing     Timing
}

// Timing says why a window fires. Every firing covers all of the window's messages so far.
type Timing uint8

// Values of Timing.
const (
	OnTime Timing = iota // the window has ended
	Early                // the window is still open; see Windows.FireEarly
	Late                 // a message arrived after the end; see Windows.AllowedLateness
)

// Aggregation folds messages of type T into an accumulator of type A, which is stored as JSON.
type Aggregation[T, A any] struct {
	// Add returns the accumulator with one more message. The first call gets the zero A.
	Add func(c *Call, acc A, message T) (A, error)
	// Merge combines two accumulators. Only sliding and session windows need it.
	Merge func(earlier, later A) A
	// Fire receives a window's result, at every early, on-time and late firing.
	Fire func(c *Call, w Window, acc A) error
	// Final receives a window's result once, when it can no longer change. Its Timing is OnTime. Set
	// Fire, Final or both.
	Final func(c *Call, w Window, acc A) error
	// Late receives the messages whose windows have expired. If it is nil, they are counted, and in
	// edition 2 also kept for a redrive.
	Late func(c *Call, message T) error
}

// HandleWindow registers a function that aggregates its messages in windows. Call it from init.
// Register a window function before the window functions that it sends to; see [EventTime].
// The function can use only the states that are listed, which belong to the key, not to a window.
func HandleWindow[T, A any](name string, windows Windows, a Aggregation[T, A], states ...Declared) {
	if a.Add == nil || a.Fire == nil && a.Final == nil || a.Merge == nil && windows.spec.Slide != windows.spec.Size {
		panic("weir: HandleWindow(" + quoted(name) + "): set Add, and Fire or Final, and for sliding or session windows also Merge")
	}
	merging := func(callback func(*Call, Window, A) error) func(*Call, Window, []A) error {
		if callback == nil {
			return nil
		}
		return func(c *Call, w Window, parts []A) error {
			acc := parts[0]
			for _, part := range parts[1:] {
				acc = a.Merge(acc, part)
			}
			return callback(c, w, acc)
		}
	}
	state := declareWindows(name, &windows.spec, a.Late, merging(a.Fire), merging(a.Final))
	if windows.spec.Kind == abi.WindowSession {
		HandleInternal(name+"#"+abi.HandlerMerge, func(c *Call, pair []A) error {
			state.Set(c, a.Merge(pair[0], pair[1]))
			return nil
		}, state)
	}
	Handle(name, func(c *Call, message T) error {
		acc, err := a.Add(c, state.Get(c), message)
		if err == nil {
			state.Set(c, acc)
		}
		return err
	}, append([]Declared{state}, states...)...)
}

// FullWindow processes all messages of a window at once, for example to find their median.
type FullWindow[T any] struct {
	// Fire receives a window's messages. They are not sorted by time.
	Fire func(c *Call, w Window, messages []T) error
	// Final and Late are as in [Aggregation].
	Final func(c *Call, w Window, messages []T) error
	Late  func(c *Call, message T) error
}

// HandleFullWindow is like [HandleWindow], but stores the messages, which must be JSON.
func HandleFullWindow[T any](name string, windows Windows, f FullWindow[T], states ...Declared) {
	if f.Fire == nil && f.Final == nil {
		panic("weir: HandleFullWindow(" + quoted(name) + "): set Fire or Final")
	}
	windows.spec.Full = true
	var late func(*Call, []byte) error
	if f.Late != nil {
		late = jsonHandler[T](f.Late).adapt()
	}
	state := declareWindows(name, &windows.spec, late, f.Fire, f.Final)
	// Decoding each message on arrival keeps a bad one from failing its whole window.
	check := jsonHandler[T](func(*Call, T) error { return nil })
	register(name, nil, check, append([]Declared{state}, states...))
}

// finalTiming is the timing of the message for Final.
const finalTiming = 3

// firing is the message of a fire handler.
type firing[P any] struct {
	Start  int64  `json:"start"`
	End    int64  `json:"end"`
	Timing Timing `json:"timing"`
	Parts  []P    `json:"parts"`

	StartOffset int `json:"startOffset"` // of calendar windows, in seconds east of UTC
	EndOffset   int `json:"endOffset"`
}

// declareWindows registers a window function's internal handlers, and returns the state through
// which the host passes the accumulator of a message's pane.
func declareWindows[T, P any](name string, spec *abi.Windows, late func(*Call, T) error, fire, final func(*Call, Window, []P) error) *Value[P] {
	registered.require(abi.FeatureWindows)
	if spec.Kind == abi.WindowCalendar {
		registered.require(abi.FeatureCalendarWindows)
	}
	if final != nil {
		registered.require(abi.FeatureWindowFinal)
	}
	spec.HandlesLate, spec.Final = late != nil, final != nil
	state := JSON[P]("window")
	registered.states[state.position()].windows = describeWindows(spec)
	if late == nil {
		late = func(*Call, T) error { return nil }
	}
	HandleInternal(name+"#"+abi.HandlerLate, late, state)
	HandleInternal(name+"#"+abi.HandlerFire, func(c *Call, f firing[P]) error {
		w := Window{timeAt(f.Start, f.StartOffset), timeAt(f.End, f.EndOffset), f.Timing % finalTiming}
		switch {
		case f.Timing == finalTiming && final == nil:
			return errors.New("the window no longer has a Final callback")
		case f.Timing == finalTiming:
			return final(c, w, f.Parts)
		case fire == nil:
			return nil
		}
		return fire(c, w, f.Parts)
	}, state)
	if spec.EventTime() {
		EventTime(name)
	}
	return state
}

// timeAt returns a time at an offset from UTC, in seconds.
func timeAt(millis int64, offset int) time.Time {
	if offset == 0 {
		return time.UnixMilli(millis).UTC()
	}
	return time.UnixMilli(millis).In(time.FixedZone("", offset))
}

// describeWindows returns the windows field of a state's description.
func describeWindows(w *abi.Windows) string {
	number := func(name string, n int64) string { return `,"` + name + `":` + strconv.FormatInt(n, 10) }
	final := ""
	if w.Final {
		final = `,"final":true`
	}
	return `,"windows":{"kind":"` + w.Kind + `"` + final + number("size", w.Size) + number("slide", w.Slide) +
		number("offset", w.Offset) + number("lateness", w.Lateness) + number("early", w.Early) +
		`,"unit":` + quoted(w.Unit) + `,"zone":` + quoted(w.Zone) + `,"handlesLate":` + strconv.FormatBool(w.HandlesLate) +
		`,"processingTime":` + strconv.FormatBool(w.ProcessingTime) + `,"full":` + strconv.FormatBool(w.Full) + "}"
}
