package workflow_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

func TestEarlySignalsAreKeptInOrderUpToALimit(t *testing.T) {
	h := newHost(t, sequence(guests.Wait("b"), guests.Wait("a"), guests.Wait("a")))
	h.signal("a", "1")
	h.signal("a", "2")
	h.signal("unused", "")
	if err := h.Signal("a", make([]byte, workflow.MaxPayload+1), nil); !errors.Is(err, workflow.ErrTooLarge) {
		t.Errorf("a large signal: %v", err)
	}
	large := make([]byte, workflow.MaxPayload)
	for i := range 4 {
		if err := h.Signal("unused", large, nil); errors.Is(err, workflow.ErrFull) != (i == 3) {
			t.Errorf("large signal %d: %v", i, err)
		}
	}
	h.start().signal("b", "3")
	h.expect("completed: 3;1;2;", "")
	if err := h.Signal("a", nil, nil); !errors.Is(err, workflow.ErrFinished) {
		t.Errorf("a late signal: %v", err)
	}
	for id := range h.values {
		if h.expires[id] != h.Now+workflow.DefaultRetention {
			t.Errorf("%v expires at %d", id, h.expires[id])
		}
	}
}

func TestAWaitThatLostARaceTakesNoSignal(t *testing.T) {
	for _, drops := range []bool{true, false} {
		h := newHost(t, func(r *guests.Run) abi.Record {
			if r.Await(r.Step(guests.Wait("a")), r.Step(guests.Sleep(1))); drops {
				r.Write(abi.Record{Kind: abi.RecordDrop, Step: 1})
				r.Do(guests.Sleep(1))
			}
			return guests.End(r.Do(guests.Wait("a")))
		}).start()
		h.resolve(2, "")
		h.signal("a", "yes")
		h.resolve(3, "")
		h.expect("completed: yes", "")
	}
}

func TestAPausedRunKeepsItsEventsInOrder(t *testing.T) {
	race := func(r *guests.Run) abi.Record {
		return guests.End(r.Await(r.Step(guests.Wait("a")), r.Step(guests.Sleep(1))))
	}
	h := newHost(t, race).start()
	h.deploy(func(*guests.Run) abi.Record { panic(errors.New("bug")) })
	h.signal("a", "signal")
	h.resolve(0, "")
	h.expect("running: bug", "")
	h.resolve(0, "")
	h.resolve(2, "timeout")
	h.expect("paused: failed 3 time(s) after step 2: bug", "")
	h.deploy(race)
	h.then(h.Resume())
	h.expect("completed: signal", "")
}

func TestDivergenceNamesTheStepAndBothSides(t *testing.T) {
	long := strings.Repeat("x", 100)
	for want, changed := range map[string]body{
		`[call c with key "key"`:  sequence(call("a"), call("c")),
		`differs after byte 100`:  sequence(call("a"), guests.Call("b", "key", long+"y")),
		`the code has [return ";`: sequence(call("a")),
		`[wait for an earlier`:    func(r *guests.Run) abi.Record { r.Do(call("a")); return r.Await() },
	} {
		h := newHost(t, sequence(call("a"), guests.Call("b", "key", long))).start()
		h.resolve(1, "")
		h.deploy(changed)
		err := workflow.Replay(&h.Run, h.journal(), h.activate)
		if d, ok := errors.AsType[*workflow.Divergence](err); !ok || d.Step != 2 || !strings.HasPrefix(d.Recorded, "call b") || !strings.Contains(d.Error(), want) {
			t.Fatalf("got %v, want %s", err, want)
		}
		h.resolve(2, "")
		h.expect("paused: "+err.Error(), "a() b("+long+")")
		h.deploy(sequence(call("a"), guests.Call("b", "key", long), call("appended")))
		h.then(h.Resume())
		h.expect("running", "a() b("+long+") appended()")
	}
}

func TestAnInvalidTurnPausesWithoutEffects(t *testing.T) {
	for want, second := range map[string][]abi.Record{
		"step 2: no such function":                     {call("missing")},
		"step 2: signal name":                          {guests.Wait("a b")},
		"step 2: the delay":                            {guests.Sleep(abi.MaxDelay + 1)},
		"step 3: the run exceeds the limit of 2 steps": {call("a"), call("b")},
		"after step 0, the journal exceeds":            {call(strings.Repeat("a", 300))},
		"deadlock":                                     nil,
	} {
		h := newHost(t, func(r *guests.Run) abi.Record {
			r.Step(guests.Command(abi.RecordSend, "first", "k", ""))
			for _, c := range second {
				r.Step(c)
			}
			return r.Await()
		})
		h.Config.MaxSteps, h.Config.MaxBytes = 2, 200
		h.start().expect("paused: "+want, "")
	}
}

func TestARunKeepsItsVersionAndSettings(t *testing.T) {
	reading := func(current string) body {
		return func(r *guests.Run) abi.Record {
			setting := append(slices.Clone(r.Settings), guests.Command(abi.RecordSetting, "rate", "", current))[0]
			if len(r.Settings) == 0 {
				r.Write(setting)
			}
			r.Do(guests.Wait("a"))
			return guests.Return(fmt.Sprint(r.Version, string(setting.Value)))
		}
	}
	h := newHost(t, reading("old"))
	h.Config.Versions = []uint32{2, 1}
	h.start().deploy(reading("new"))
	h.Config.Versions = []uint32{3}
	h.signal("a", "")
	h.expect("paused: the deployed code does not have version 2", "")
	h.Config.Versions = []uint32{2, 3}
	h.then(h.Resume())
	h.expect("completed: 2old", "")
}

func TestCancellationWaitsForCallsAndSparesCompensation(t *testing.T) {
	h := newHost(t, func(r *guests.Run) abi.Record {
		r.Step(guests.Sleep(5)) // nothing awaits it, so it must not absorb the cancellation
		return sequence(call("reserve"), guests.Wait("approved"), guests.Sleep(1), call("release"))(r)
	}).start()
	h.then(h.Cancel("", false))
	h.resolve(2, "reserved")
	h.then(h.Cancel("a retry", false))
	h.resolve(4, "slept")
	h.expect("running", "reserve() release()")
	h.then(h.Cancel("", true))
	h.expect("completed: reserved;the run was cancelled;slept;the run was cancelled;", "reserve() release()")
	var steps []string
	for _, s := range workflow.Steps(&h.Run, h.journal()) {
		steps = append(steps, s.Kind+" "+s.Status)
	}
	if got := strings.Join(steps, ","); got != "sleep cancelled,call completed,signal cancelled,sleep completed,call unknown" || len(h.timers) > 0 {
		t.Errorf("steps %s, timers %v", got, h.timers)
	}
}

func TestOnlyTheParentCancelsARun(t *testing.T) {
	h := newHost(t, sequence(call("child")))
	for _, caller := range []string{"parent", "other"} {
		_, err := h.Start([]byte(caller), nil, []byte(caller), 0)
		h.then(err)
	}
	if h.Run.Duplicates != 1 || h.Run.Conflicts != 1 {
		t.Errorf("%+v", h.Run)
	}
	h.CancelFrom([]byte("other"))
	h.then(nil)
	h.expect("running", "child() other<-499")
	h.CancelFrom([]byte("parent"))
	h.then(nil)
	h.expect("running", "child() other<-499 cancel(key)")
	h.then(h.Kill("stuck"))
	h.expect("cancelled: the run was killed: stuck", "child() other<-499 cancel(key) parent<-499")
}

func TestContinueAsNewCarriesSignalsAndCancellation(t *testing.T) {
	h := newHost(t, func(r *guests.Run) abi.Record {
		if string(r.Start.Value) == "next" {
			return sequence(guests.Wait("a"), call("b"), guests.Sleep(1))(r)
		}
		r.Await(r.Step(call("a")), r.Step(call("slow")))
		return guests.Command(abi.RecordContinue, "", "", "next")
	}).start()
	old := h.Run.ID
	h.signal("a", "carried")
	h.then(h.Cancel("", false))
	h.resolve(1, "")
	if len(h.values) != 4 { // the head, and the signal, start and cancel events
		t.Errorf("stored: %v", slices.Collect(maps.Keys(h.values)))
	}
	h.resolve(0, "")
	h.Resolve(old, abi.Record{Step: 2, Value: []byte("stale")})
	h.resolve(2, "fresh")
	h.expect("completed: carried;fresh;the run was cancelled;", "a() slow() b()")
}

func TestARollbackDoesNotResumeTheSuspendedRun(t *testing.T) {
	h := newHost(t, sequence(guests.Wait("a"), guests.Wait("a"))).start()
	checkpoint, first := maps.Clone(h.values), h.guest
	h.signal("a", "lost")
	h.values = checkpoint
	h.then(h.Load())
	h.deploy(first.Body)
	h.signal("a", "1")
	h.guest = first // it has a run with a journal of the same length
	h.signal("a", "2")
	h.expect("completed: 1;2;", "")
}

func TestTheCostOfAStepDoesNotGrow(t *testing.T) {
	const steps = 300
	h := newHost(t, sequence(slices.Repeat([]abi.Record{guests.Sleep(1)}, steps+1)...)).start()
	for step := range uint32(steps) {
		h.traffic = 0
		if h.resolve(step+1, ""); h.traffic > 300 {
			t.Fatalf("step %d reads and writes %d bytes", step+1, h.traffic)
		}
	}
	if events := h.guest.Events(); events != steps+1 {
		t.Errorf("the guest received %d events", events)
	}
	if err := workflow.Replay(&h.Run, h.journal(), func(a []byte) ([]byte, error) {
		if len(a) > 100 {
			return nil, errors.New("out of fuel")
		}
		return h.activate(a)
	}); err != nil {
		t.Errorf("replay with fuel for two events: %v", err)
	}
}

func TestAPollingBranchDoesNotKeepACancellationFromAChild(t *testing.T) {
	h := newHost(t, func(r *guests.Run) abi.Record {
		r.Step(call("child"))
		for {
			r.Do(call("poll"))
		}
	}).start()
	h.then(h.Cancel("", false))
	for step := range uint32(8) {
		h.resolve(step+2, "")
	}
	h.expect("running", "child() "+strings.Repeat("poll() ", 9)+"cancel(key)")
}
