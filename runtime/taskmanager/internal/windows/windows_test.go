package windows_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects/effectstest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plain"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/runtime/taskmanager/internal/windows"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

// fixture concatenates messages in windows of 10 ms. Its named handlers send their input on.
type fixture struct {
	*effectstest.Task
	driver *windows.Driver
	broken bool // the fire handler fails
}

func newFixture(t *testing.T, lateness int64) *fixture {
	f := &fixture{}
	module := runtimetest.Module{{
		Type: "t/window", States: []string{"window:json"}, EventTime: &functions.EventTimeSpec{}, Run: f.handle,
	}, {Type: "t/sink"}}
	description := module.Description()
	description.Functions[0].States[0].Windows = &abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10, Lateness: lateness}
	f.Task = effectstest.New(t, tasktest.ScopeFor(t, module, functions.Module{Description: description}))
	f.Scope.Watermarks = make([]int64, 2)
	f.driver = windows.New(f.Applier, guest.NewRunner(f.Applier, guest.Config{}))
	return f
}

func (f *fixture) handle(c *runtimetest.Call) error {
	switch handler := abi.PseudoHeader(c.Ext, abi.HeaderHandler); {
	case string(c.Value) == "bad", handler != nil && f.broken:
		return errors.New("a bug")
	case handler == nil:
		c.Set(0, append(c.States[0], c.Value...))
	default:
		c.Send("t/sink", c.Key, fmt.Appendf(nil, "%s %s", handler, c.Value))
	}
	return nil
}

func (f *fixture) run(messages ...functions.Message) {
	var call plain.Invocation
	for i := range messages {
		messages[i].Target = f.Scope.Plan.IDs["t/window"]
	}
	effectstest.Fill(&call.Batch, messages...)
	f.Must(f.driver.Run(0, &call))
}

// advance sets the watermark, and runs the timers that are due.
func (f *fixture) advance(watermark int64) {
	id := f.Scope.Plan.IDs["t/window"]
	f.Scope.Watermarks[id] = watermark
	var room [timers.Burst]timers.Alarm
	found, err := f.Timers.Find(f.State, f.Scope.Now, f.Timers.Event(id).Next(watermark, room[:]))
	f.Must(err)
	var due []functions.Message
	for _, timer := range found {
		var d timers.Delayed
		f.Must(d.Parse(bytes.Clone(timer.Entry.Key), bytes.Clone(timer.Entry.Value)))
		due = append(due, d.Message)
	}
	f.run(due...)
}

func record(at int64, value string) functions.Message {
	return functions.Message{Sender: functions.NoSender, Kind: functions.KindIngress, Time: at, Key: []byte("k"), Value: []byte(value)}
}

func firing(start int, timing window.Action, parts string) string {
	return fmt.Sprintf(`fire {"start":%d,"end":%d,"timing":%d,"parts":[%s]}`, start, start+10, timing, parts)
}

func TestEachMessageOfABatchJoinsItsOwnPane(t *testing.T) {
	f := newFixture(t, 0)
	f.run(record(1, "1"), record(11, "2"), record(2, "bad"), record(3, "3"), record(12, "4"))
	f.advance(8)
	f.Expect()
	f.advance(19)
	f.Expect(firing(0, window.OnTime, "13"), firing(10, window.OnTime, "24"))
}

func TestALateMessageFiresAgainUntilTheWindowExpires(t *testing.T) {
	f := newFixture(t, 5)
	f.run(record(1, "1"))
	f.advance(9)
	f.Expect(firing(0, window.OnTime, "1"))
	f.run(record(2, "2"))
	f.advance(9)
	f.Expect(firing(0, window.Late, "12"))
	f.advance(14)
	f.run(record(3, "3"))
	f.Expect("late 3")
}

func TestALargeFiringIsRetriedFromTheState(t *testing.T) {
	f, contents := newFixture(t, 0), strings.Repeat("1", firings.LetterBytes)
	f.Scope.Plan.Functions[f.Scope.Plan.IDs["t/window"]].Retry.Attempts = 2
	f.run(record(1, contents))
	f.broken = true
	f.advance(9)
	f.broken = false
	f.Queue.Release(1000)
	retry := f.Dequeue()
	if len(retry) != 1 || len(retry[0].Value) > 1000 {
		t.Fatalf("got %d retries, want one that only refers to the contents", len(retry))
	}
	f.run(retry...)
	f.Expect(firing(0, window.OnTime, contents))
}
