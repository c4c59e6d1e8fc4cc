package plain

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects/effectstest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/sdk/abi"
)

// commands is a module whose messages say what to do. It counts its calls.
type commands struct {
	calls int
	log   func(int, []byte)
}

func (c *commands) NewInvoker(log func(int, []byte)) (plan.Invoker, error) {
	c.log = log
	return c, nil
}

func (*commands) Close() {}

func (c *commands) Call(in []byte, _ int64, _ uint64) ([]byte, error) {
	var r abi.Reader
	var w abi.Writer
	if err := r.Open(in); err != nil {
		return nil, err
	}
	c.calls++
	out := make([]byte, 2<<20)
	for w.Reset(out); r.Next(); {
		w.Group()
		var state []byte
		for r.NextMessage() {
			verb, rest, _ := bytes.Cut(r.Value, []byte(" "))
			switch string(verb) {
			case "set":
				state = rest
				c.log(abi.LogInfo, r.Value)
			case "fail":
				return nil, errors.New(string(r.Value))
			case "respond":
				w.Op(&abi.Op{Kind: abi.Respond, Ext: abi.AppendHeader(nil, abi.HeaderStatus, string(rest))})
			case "many":
				for range 500 {
					w.Op(&abi.Op{Kind: abi.Egress, Target: []byte("out"), Key: r.Key, Value: rest})
				}
			}
			w.Commit()
		}
		if state != nil {
			w.State(0, state, false)
		}
	}
	return out[:w.Finish()], r.Err()
}

// recorded is a task whose first function keeps 3 entries for an hour, and whose second keeps none.
type recorded struct {
	*effectstest.Task
	t      *testing.T
	module *commands
	driver *Driver
}

func newRecorded(t *testing.T, change func(*functions.Job)) *recorded {
	states := []functions.StateSpec{{Name: "a"}, {Name: "unchanged"}}
	description := &functions.Description{ABI: abi.Version, Functions: []functions.FunctionSpec{
		{Type: tasktest.Function, States: states}, {Type: functions.TypeName{Namespace: "test", Name: "other"}, States: states},
	}}
	r := &recorded{t: t, module: &commands{}}
	spec := functions.Module{Description: description, Retry: functions.Retry{Attempts: 3}}
	r.Task = effectstest.New(t, tasktest.ScopeFor(t, r.module, spec, func(j *functions.Job) {
		j.History = functions.History{Functions: []string{"test/fn"}, HistoryLimit: functions.HistoryLimit{Last: 3, KeepFor: time.Hour}}
		if change != nil {
			change(j)
		}
	}))
	r.Scope.Now = 1_700_000_000_000
	r.driver = New(r.Applier, guest.NewRunner(r.Applier, guest.Config{Log: func(int, []byte) {}}), nil)
	return r
}

func (r *recorded) run(messages ...functions.Message) {
	r.t.Helper()
	b := new(Invocation)
	effectstest.Fill(&b.Batch, messages...)
	r.Must(r.driver.Run(0, b))
}

// ask runs requests for the key ann in one batch.
func (r *recorded) ask(values ...string) {
	r.t.Helper()
	var messages []functions.Message
	for _, v := range values {
		messages = append(messages, effectstest.Request("ann", v))
	}
	r.run(messages...)
}

// expect checks the history of ann, and returns it.
func (r *recorded) expect(want ...string) []*history.Entry {
	r.t.Helper()
	text := func(p *wire.Payload) string {
		if p == nil {
			return ""
		}
		return p.Text
	}
	_, entries := r.History(0, "ann")
	var got []string
	for _, e := range entries {
		line := fmt.Sprintf("%s(%s)", e.Outcome, e.Input.Text)
		for _, s := range e.States {
			line += fmt.Sprintf(" %s:%s>%s", s.Name, text(s.Before), text(s.After))
		}
		for _, effect := range e.Effects {
			line += fmt.Sprintf(" %s:%s:%s:%d", effect.Kind, text(effect.Key), text(effect.Value), effect.Status)
		}
		if e.Failures > 0 {
			line += fmt.Sprintf(" %d times", e.Failures)
		}
		got = append(got, line)
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("got  %q\nwant %q", got, want)
	}
	return entries
}

func TestHistoryKeepsTheLastInvocationsOfABatchUntilTheyExpire(t *testing.T) {
	r := newRecorded(t, nil)
	r.ask("set 1", "set 2", "set 3")
	r.Scope.Now++
	r.ask("set 3")
	entries := r.expect("succeeded(set 2) a:1>2", "succeeded(set 3) a:2>3", "succeeded(set 3)")
	if e := entries[0]; len(e.Logs) != 1 || e.Logs[0].Text != "set 2" || e.Time.UnixMilli() != r.Scope.Now-1 || e.Cut() || e.AfterGap() {
		t.Errorf("%+v", e)
	}
	r.Scope.Now += time.Hour.Milliseconds() - 1
	r.expect("succeeded(set 3)")
	r.Scope.Now++
	if head, _ := r.History(0, "ann"); head.Newest != 0 || !r.State.HasExpiring() {
		t.Errorf("head %+v; it must expire, and be reclaimed", head)
	}
}

func TestHistoryExpiresWithTheShortestTTL(t *testing.T) {
	r := newRecorded(t, func(j *functions.Job) {
		j.Modules[0].Description.Functions[0].States[1].Expires = &functions.Expiry{After: functions.AfterWrite, Millis: 10}
	})
	r.ask("set 1")
	r.Scope.Now += 9
	r.expect("succeeded(set 1) a:>1")
	r.Scope.Now++
	r.expect()
}

func TestFunctionsWithoutHistoryStillShareACall(t *testing.T) {
	r := newRecorded(t, nil)
	var messages []functions.Message
	for i, key := range []string{"ann", "ann", "bob", "ann", "ann", "cy"} {
		m := effectstest.Request(key, fmt.Sprint("set ", i))
		if i != 0 && i != 3 {
			m.Target = 1
		}
		messages = append(messages, m)
	}
	r.run(messages...)
	r.expect("succeeded(set 0) a:>0", "succeeded(set 3) a:0>3")
	r.Expect(slices.Repeat([]string{"204"}, 6)...)
	if head, _ := r.History(1, "ann"); r.module.calls != 3 || head.Newest != 0 {
		t.Errorf("%d calls, want 3; head %+v", r.module.calls, head)
	}
}

func TestRepeatedFailuresOfAMessageAreOneEntry(t *testing.T) {
	r := newRecorded(t, nil)
	began := r.Scope.Now
	for range 2 { // equal messages
		for attempt := range uint8(3) {
			m := effectstest.Request("ann", "fail now")
			m.Attempts = attempt
			r.run(m)
			r.Scope.Now++
		}
	}
	e := r.expect("failed(fail now) 3 times", "failed(fail now) 3 times")[0]
	if e.FirstFailure.UnixMilli() != began || e.Time.UnixMilli() != began+2 || !strings.Contains(e.Error, "fail now") {
		t.Errorf("%+v", e)
	}
}

func TestRefusalsAreRecordedOnlyForKeysWithHistory(t *testing.T) {
	r := newRecorded(t, nil)
	r.ask("respond 404")
	if keys := r.State.Stats().Keys; keys != 0 {
		t.Fatalf("a refusal has stored %d entries", keys)
	}
	r.ask("respond 201", "respond 404")
	r.expect("succeeded(respond 201) reply:::201", "refused(respond 404) reply:::404")
}

func TestHistoryHasNoTextOfOmittedRequests(t *testing.T) {
	r := newRecorded(t, func(j *functions.Job) { j.OmitRequests = []string{"test/fn"} })
	r.ask("set secret", "fail secret")
	for _, e := range r.expect("succeeded() a:>", "failed() 1 times") {
		if stored := e.Append(nil); bytes.Contains(stored, []byte("secret")) || !e.Redacted {
			t.Errorf("%q", stored)
		}
	}
}

func TestCuttingAnEntryLeavesTheTimelineWhole(t *testing.T) {
	r := newRecorded(t, nil)
	r.Capture.Watch(&wire.Watch{ID: 1, Key: []byte("ann"), Lease: time.Minute}, 0, r.Scope.Now)
	value := strings.Repeat("x", 3000)
	r.ask("many " + value)
	_, entries := r.History(0, "ann")
	if e := entries[0]; !e.Cut() || len(e.Append(nil)) > history.MaxEntryBytes || len(e.Effects)+e.Omitted != 500 || !e.Effects[0].Value.Truncated {
		t.Errorf("%d bytes, %d effects, %d omitted", len(e.Append(nil)), len(e.Effects), e.Omitted)
	}
	if live := r.Capture.Commit(1, 1, r.Scope.Now)[0].Invocation; live.Effects[0].Value.Text != value || len(live.States) != 2 {
		t.Errorf("the timeline has %d bytes and %d states", len(live.Effects[0].Value.Text), len(live.States))
	}
}

func TestAnEntryShowsThatHistoryWasOff(t *testing.T) {
	r := newRecorded(t, nil)
	r.ask("set 1")
	r.Scope.Plan.Functions[0].History.Period++
	r.ask("set 2", "set 3")
	for i, e := range r.expect("succeeded(set 1) a:>1", "succeeded(set 2) a:1>2", "succeeded(set 3) a:2>3") {
		if e.AfterGap() != (i == 1) {
			t.Errorf("entry %d: %+v", i, e)
		}
	}
}
