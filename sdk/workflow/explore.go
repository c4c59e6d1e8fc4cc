package workflow

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

const (
	// maxSkippedSteps limits the steps that an exploration ends although no result is recorded.
	maxSkippedSteps = 16
	// maxRetold limits the events that an exploration delivers again, mostly to test changed values.
	maxRetold = 200_000
)

// Exploration shows how some code decodes the values that a run has recorded. Unlike a replay, it does not
// need the code to make the same steps: each value goes to a step with the same target, and sleeps end
// at once. So it also reaches the signals that a restart puts back, and many that are still unread.
type Exploration struct {
	Values []RecordedValue // the events of the journal and the inbox, so indexes are the same for any code
	// Failure is the code's error, if that has ended the exploration.
	Failure error
	// Err is set if the results, including those of Reread, are incomplete.
	Err error

	run     *Run
	version uint32
	guest   Guest
	told    []abi.Record            // the events that the code has received
	open    map[string][]abi.Record // its steps without a result, by target
	retold  int
}

// RecordedValue is an event of a run, and what the explored code has made of it.
type RecordedValue struct {
	Event     abi.Record
	Source    string // as in Read
	Signal    bool   // or an update
	Journaled bool
	Delivered bool
	Reads     []Read
	// Past is set if the code has decoded the value within as many turns as the journal has.
	Past bool

	target string
	turn   int   // in which it was delivered
	turns  []int // of Reads
}

// targetOf returns what a step has in common with those that may get its result.
func targetOf(c *abi.Record) string {
	if c.Kind == abi.RecordRequest {
		return fmt.Sprintf("%d %s %s %s", c.Kind, c.Name, prefix(c.Aux, previewBytes), prefix(c.Key, keyPreviewBytes))
	}
	return fmt.Sprintf("%d %s", c.Kind, c.Name)
}

// Explore gives the values of a run to a version of a workflow, without effects. get reads the run's values.
// With placeholders, a wait or call without a recorded result gets an empty object before any sleep ends.
func Explore(run *Run, get func(ID) []byte, version uint32, guest Guest, placeholders bool) *Exploration {
	x := &Exploration{run: run, version: version, guest: guest, open: map[string][]abi.Record{}}
	if x.Err = x.load(get); x.Err != nil {
		return x
	}
	delivered := map[[2]int64]*RecordedValue{} // by step and arrival
	for first, skipped := 0, 0; x.Failure == nil && x.Err == nil; {
		for first < len(x.Values) && x.Values[first].Delivered {
			first++
		}
		v, event := x.next(first, placeholders)
		if v != nil {
			v.Delivered, v.turn = true, len(x.told)
			delivered[[2]int64{int64(event.Step), event.Arrival()}] = v
		} else if skipped++; event.Kind == 0 || skipped > maxSkippedSteps {
			break
		}
		x.told = append(x.told, event)
		var c cursor
		if c, x.Failure = x.tell(x.told, len(x.told)-1); x.Failure != nil {
			break
		}
		for _, report := range c.reads {
			v := delivered[[2]int64{int64(report.Step), report.Time}]
			if report.Step == 0 {
				v = &x.Values[0]
			}
			if v != nil {
				v.Reads, v.turns = append(v.Reads, x.readOf(v, report)...), append(v.turns, len(x.told)-1)
				v.Past = v.Past || len(x.told) <= int(run.Entries)
			}
		}
		if x.note(c.commands) {
			break
		}
	}
	return x
}

func (x *Exploration) load(get func(ID) []byte) error {
	w, err := newRewind(x.run, get, 1)
	if err != nil {
		return err
	}
	steps := map[uint32]Command{}
	add := func(event abi.Record, step Command, journaled bool) {
		v := RecordedValue{Event: event, Source: "the input", Journaled: journaled}
		if step.Kind != 0 {
			v.Source, v.target = step.source(), targetOf(&step.Record)
			v.Signal = step.Kind == abi.RecordWait && streamOf(step.Kind, step.Name) == 0 && event.Flags&abi.FlagFailed == 0
		}
		x.Values = append(x.Values, v)
	}
	for _, e := range w.journal {
		add(e.Event, steps[e.Event.Step], true)
		for _, c := range e.Commands {
			if hasResult(c.Kind) {
				steps[c.Step] = c
			}
		}
	}
	for _, e := range w.inbox {
		step := steps[e.Step]
		if e.signal != nil {
			step = Command{Record: abi.Record{Kind: abi.RecordWait, Name: e.signal}}
		}
		if x.run.Ordered && e.Kind == abi.RecordStart {
			e.Flags |= abi.FlagOrdered
		} else if x.run.Ordered {
			e.Key = binary.LittleEndian.AppendUint64(nil, uint64(e.arrival))
		}
		add(e.Record, step, false)
	}
	return nil
}

// next returns the oldest value from an index on that the code can take, and its event. Otherwise it
// returns only a placeholder or the result of the oldest sleep, if there is one.
func (x *Exploration) next(from int, placeholders bool) (_ *RecordedValue, event abi.Record) {
	var now int64
	if len(x.told) > 0 {
		now = x.told[len(x.told)-1].Time
	}
	for i := from; i < len(x.Values); i++ {
		v := &x.Values[i]
		open := x.open[v.target]
		if len(open) == 0 && (v.target != "" || i > from) {
			continue
		}
		event = v.Event
		if len(open) > 0 {
			event.Step = x.take(v.target, max(0, slices.IndexFunc(open, func(c abi.Record) bool { return c.Step == v.Event.Step })))
		}
		event.Time = max(event.Time, now)
		return v, event
	}
	if placeholders {
		if step := x.takeOldestWait(); step != 0 {
			return nil, abi.Record{Kind: abi.RecordResult, Step: step, Status: 200, Time: now, Value: []byte("{}")}
		}
	}
	sleep := targetOf(&abi.Record{Kind: abi.RecordSleep})
	if at := slices.IndexFunc(x.open[sleep], func(c abi.Record) bool { return c.Flags&abi.FlagEndless == 0 }); at >= 0 {
		event = abi.Record{Kind: abi.RecordResult, Time: now + x.open[sleep][at].Time}
		event.Step = x.take(sleep, at)
	}
	return nil, event
}

// takeOldestWait closes the oldest open step that is not a sleep, and returns its number or 0. So a
// handler gets only one placeholder.
func (x *Exploration) takeOldestWait() (step uint32) {
	var oldest string
	for target, open := range x.open {
		if len(open) > 0 && open[0].Kind != abi.RecordSleep && (step == 0 || open[0].Step < step) {
			oldest, step = target, open[0].Step
		}
	}
	if step != 0 {
		x.open[oldest] = x.open[oldest][1:]
	}
	return step
}

// take returns the number of an open step that gets a result.
func (x *Exploration) take(target string, at int) uint32 {
	step := x.open[target][at]
	if step.Kind != abi.RecordWait || step.Flags&abi.FlagEndless == 0 {
		x.open[target] = slices.Delete(x.open[target], at, at+1)
	}
	return step.Step
}

// note updates the open steps, and reports whether the run has ended.
func (x *Exploration) note(commands []abi.Record) (ended bool) {
	for _, c := range commands {
		switch {
		case hasResult(c.Kind) && !isRefused(&c):
			target := targetOf(&c)
			x.open[target] = append(x.open[target], abi.Record{Kind: c.Kind, Flags: c.Flags, Step: c.Step, Time: c.Time})
		case c.Kind == abi.RecordDrop:
			for target, open := range x.open {
				if x.open[target] = slices.DeleteFunc(open, func(o abi.Record) bool { return o.Step == c.Step }); len(x.open[target]) == 0 {
					delete(x.open, target)
				}
			}
		}
		ended = ended || isEnd(c.Kind)
	}
	return ended
}

// tell delivers the events from an index on, and returns the commands and reports of the last one. The
// guest must have received the earlier events last; if it has lost the run, it gets them again.
func (x *Exploration) tell(events []abi.Record, from int) (c cursor, err error) {
	for i, misses := from, 0; i < len(events); i++ {
		activation := (&abi.Activation{From: uint64(i), To: uint64(i + 1), Version: x.version}).Append(nil)
		for n := 0; i == 0 && n < len(x.run.Settings); n++ {
			activation = x.run.Settings[n].Append(activation)
		}
		event := events[i]
		event.Flags |= abi.FlagReplayed
		c = cursor{reports: func(*abi.Record) bool { return true }}
		reply, err := x.guest(c.appendEvent(activation, event))
		if err == nil {
			_, err = c.turn(bytes.Clone(reply))
		}
		switch lost := errors.Is(err, errMiss); {
		case lost && misses < maxMisses:
			i, misses = -1, misses+1
		case lost, errors.Is(err, errReply):
			x.Err = err
			return c, err
		case err != nil:
			return c, err
		}
	}
	return c, nil
}

func (x *Exploration) readOf(v *RecordedValue, report abi.Record) []Read {
	return readsOf([]abi.Record{report}, 1, func(uint32) Entry { return Entry{Event: x.told[v.turn]} })
}

// Reread returns the echo of another value in place of v, from the decoder of v.Reads[n]. ok is false if
// the code rejects the value, or fails because of it.
func (x *Exploration) Reread(v *RecordedValue, n int, value []byte) (echo []byte, ok bool) {
	if bytes.Equal(value, v.Event.Value) {
		return v.Reads[n].Echo, !v.Reads[n].Rejected
	}
	if x.retold += v.turns[n] + 1; x.retold > maxRetold && x.Err == nil {
		x.Err = errors.New("the run has too many values whose type has changed")
	}
	if x.Err != nil {
		return nil, false
	}
	events := slices.Clone(x.told[:v.turns[n]+1])
	event := &events[v.turn]
	event.Value = value
	c, err := x.tell(events, 0)
	reports := slices.DeleteFunc(c.reads, func(r abi.Record) bool { return r.Step != event.Step || r.Step != 0 && r.Time != event.Arrival() })
	if n -= slices.Index(v.turns, v.turns[n]); err != nil || n >= len(reports) {
		return nil, false
	}
	read := x.readOf(v, reports[n])[0]
	return read.Echo, !read.Rejected
}
