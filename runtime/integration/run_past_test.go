package integration_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

func pay(run *guests.Run) abi.Record {
	return run.Do(guests.Command(abi.RecordRequest, "pay", "/", ""))
}

// publishAt publishes a word, and the seconds from the run's start to an event.
func publishAt(run *guests.Run, word string, event abi.Record) {
	publish(run, fmt.Sprint(word, (event.Time-run.Start.Time)/1000))
}

// pastTest deploys a workflow that never ends for bob. Each payment takes 20 seconds.
func pastTest(t *testing.T, body func(*guests.Run), test func(*replayer)) {
	deadlineTest(t, func(r *replayer) {
		r.Modules["flow"] = flowDiary(func(run *guests.Run) abi.Record {
			if body(run); run.Key == "bob" {
				run.Do(guests.Wait("never"))
			}
			return guests.Return("")
		}, nil)
		r.Modules[digestOf("flow")] = r.Modules["flow"] // a backup needs a real digest
		r.latency.Store(int64(20 * time.Second))
		r.compatibility(functions.Release070)
		r.deploy(digestOf("flow"), 2)
		r.point = r.keep()
		test(r)
	})
}

// play starts bob's run, and sends it the signal "go" at some seconds after that.
func (r *replayer) play(seconds ...int) {
	start := time.Now()
	r.write("bob", "flow")
	for _, at := range seconds {
		time.Sleep(time.Until(start.Add(time.Duration(at)*time.Second + 500*time.Millisecond)))
		r.write("bob", "flow#signal.go")
	}
	time.Sleep(10 * time.Minute)
}

// completeAll completes each held call an hour after the last one.
func (r *replayer) completeAll() {
	for {
		time.Sleep(time.Hour)
		decision := replayplan.CallDecision{Action: replayplan.Complete, CallResponse: replayplan.CallResponse{Status: 200}}
		calls, err := r.Jobs.HeldCalls(r.t.Context(), "job", replayplan.CallFilter{}, 1)
		if r.ok(calls, err); len(calls.Held) == 0 {
			return
		}
		r.ok(r.Jobs.DecideCalls(r.t.Context(), "job", replayplan.CallFilter{Key: calls.Held[0].Key}, decision, "test"))
	}
}

// payingAuction takes bids for a minute, and pays for each.
func payingAuction(run *guests.Run) {
	end := run.Start.Time + 60_000
	for event := run.Start; ; event = pay(run) {
		timeout := guests.Sleep(end - event.Time)
		if end <= event.Time {
			timeout.Flags, timeout.Time = abi.FlagMarker, end*1000
		}
		bid, open := signalBefore(run, timeout)
		if publishAt(run, map[bool]string{true: "b", false: "c"}[open], bid); !open {
			return
		}
	}
}

// withHandler reports each signal, and the result of each step in turn.
func withHandler(steps ...abi.Record) func(*guests.Run) {
	return func(run *guests.Run) {
		if run.Key != "bob" {
			pay(run)
			run.Do(guests.Sleep(30_000))
			return
		}
		handler := run.Step(guests.Handle("go"))
		for _, c := range append(steps, guests.Wait("never")) {
			for step, done := run.Step(c), false; !done; {
				event := run.Next(handler, step)
				done = event.Step == step
				publishAt(run, map[bool]string{true: "r", false: "g"}[done], event)
			}
		}
	}
}

func TestARunRepeatsItsEventsInOrderAndOnTimeAfterHeldCalls(t *testing.T) {
	payment := guests.Command(abi.RecordRequest, "pay", "/", "")
	for name, c := range map[string]struct {
		body    func(*guests.Run)
		signals []int
		want    string
	}{
		"elapsed time":    {func(run *guests.Run) { publishAt(run, "p", pay(run)) }, nil, "p20"},
		"auction":         {payingAuction, []int{5, 30, 70}, "b5b30c60"},
		"passed deadline": {payingAuction, []int{45, 50, 70}, "b45b65c85"},
		"handler":         {withHandler(payment, guests.Sleep(60_000), payment), []int{10, 50, 90, 120}, "g10r20g50r80g90r100g120"},
		"function":        {withHandler(payment, guests.Call("t/diary", "ann", "a")), []int{50}, "r20r20g50"},
		"child":           {withHandler(guests.Call("t/flow", "child", ""), payment), []int{40, 60}, "g40r50g60r70"},
		"slow payment": {func(run *guests.Run) {
			pay(run)
			result, timeout := run.Step(payment), run.Step(guests.Sleep(10_000))
			for range 2 {
				event := run.Next(result, timeout)
				publishAt(run, map[bool]string{true: "p", false: "t"}[event.Step == result], event)
			}
		}, nil, "t30p40"},
	} {
		t.Run(name, func(t *testing.T) {
			pastTest(t, c.body, func(r *replayer) {
				r.play(c.signals...)
				r.has("bob", c.want)
				for _, interrupt := range []func(){func() {}, r.crash, r.move} {
					r.undo()
					time.Sleep(5 * time.Minute)
					interrupt()
					r.completeAll()
					r.has("bob", c.want)
					r.published(c.want)
				}
			})
		})
	}
}

// The second payment gets no result before the restore, because the run ends at its timeout.
func TestACallThatHadNoResultLosesItsRaceAgainAfterAHeldCall(t *testing.T) {
	pastTest(t, func(run *guests.Run) {
		pay(run)
		result, timeout := run.Step(guests.Command(abi.RecordRequest, "pay", "/", "")), run.Step(guests.Sleep(10_000))
		event := run.Next(result, timeout)
		publishAt(run, map[bool]string{true: "p", false: "t"}[event.Step == result], event)
	}, func(r *replayer) {
		r.write("ann", "flow")
		time.Sleep(10 * time.Minute)
		r.has("bob", "t30")
		r.undo()
		r.completeAll()
		r.has("bob", "t30")
	})
}

func TestAHeldCallDoesNotMoveAPendingDeadline(t *testing.T) {
	pastTest(t, func(run *guests.Run) {
		pay(run)
		publishAt(run, "d", run.Do(guests.Sleep(5*3600_000)))
	}, func(r *replayer) {
		r.play()
		r.undo()
		r.completeAll()
		time.Sleep(3 * time.Hour)
		r.has("bob", "d18020")
		r.published("d18020")
	})
}

func TestANewSignalFollowsWhatAHeldRunHasYetToRepeat(t *testing.T) {
	pastTest(t, withHandler(guests.Command(abi.RecordRequest, "pay", "/", ""), guests.Sleep(60_000)), func(r *replayer) {
		start := time.Now()
		r.play()
		r.undo()
		time.Sleep(time.Until(start.Add(time.Hour + 500*time.Millisecond)))
		r.write("bob", "flow#signal.go")
		r.has("bob", "")
		r.completeAll()
		r.has("bob", "r20r80g3600")
		r.published("r20r80g3600")
	})
}

// After the decision, the sleep takes another second, in which the signal arrives.
func TestANewSignalAfterADecisionFollowsWhatTheRunHasYetToRepeat(t *testing.T) {
	pastTest(t, withHandler(guests.Command(abi.RecordRequest, "pay", "/", ""), guests.Sleep(60_000)), func(r *replayer) {
		start := time.Now()
		r.play()
		r.undo()
		time.Sleep(time.Until(start.Add(time.Hour)))
		decision := replayplan.CallDecision{Action: replayplan.Complete, CallResponse: replayplan.CallResponse{Status: 200}}
		r.ok(r.Jobs.DecideCalls(r.t.Context(), "job", replayplan.CallFilter{Key: "bob"}, decision, "test"))
		time.Sleep(500 * time.Millisecond)
		r.write("bob", "flow#signal.go")
		r.has("bob", "r20r80g3600")
		r.published("r20r80g3600")
	})
}

// At first, the child makes its parent time out.
func TestAResultThatAFixMakesEarlierDoesNotKeepItsFirstTime(t *testing.T) {
	var fixed atomic.Bool
	pastTest(t, func(run *guests.Run) {
		if run.Key != "bob" {
			run.Do(guests.Sleep(1000))
			if !fixed.Load() {
				run.Do(guests.Sleep(5000))
			}
			return
		}
		child, timeout := run.Step(guests.Call("t/flow", "child", "")), run.Step(guests.Sleep(3000))
		event := run.Next(child, timeout)
		publishAt(run, map[bool]string{true: "r", false: "t"}[event.Step == child], event)
	}, func(r *replayer) {
		fixed.Store(false)
		r.play()
		r.has("bob", "t3")
		fixed.Store(true)
		r.undo()
		r.has("bob", "r1")
	})
}

// The diary forwards the signal, but at first only after a word that keeps failing.
func TestASignalThatAFailureHadDelayedDoesNotKeepItsFirstTime(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		var fixed atomic.Bool
		module := flowDiary(func(run *guests.Run) abi.Record {
			reportSignal(run, 10_000)
			return guests.End(run.Do(guests.Wait("never")))
		}, nil)
		write := module[0].Run
		module[0].Run = func(c *runtimetest.Call) error {
			if string(c.Value) != "bug" {
				return write(c)
			} else if !fixed.Load() {
				return errors.New("a bug")
			}
			return nil
		}
		r.Modules["flow"] = module
		r.compatibility(functions.Release070)
		adjust := r.adjust
		r.adjust = func(job *functions.Job) {
			adjust(job)
			job.Modules[0].Retry = functions.Retry{Attempts: 2, Backoff: time.Minute, MaxBackoff: time.Minute}
		}
		r.deploy("flow", 1)
		r.point = r.keep()
		r.write("bob", "+flow +bug +flow#signal.go")
		time.Sleep(5 * time.Minute)
		r.has("bob", "n10")
		fixed.Store(true)
		r.undo()
		r.has("bob", "i2")
	})
}

func TestATimeoutThatAFixChangesEndsAmongTheReplayedSignals(t *testing.T) {
	var timeout atomic.Int64
	pastTest(t, func(run *guests.Run) {
		reportSignal(run, timeout.Load())
	}, func(r *replayer) {
		timeout.Store(10_000)
		r.play(60)
		for millis, want := range map[int64]string{30_000: "n30", 90_000: "i60"} {
			timeout.Store(millis)
			r.undo()
			r.has("bob", want)
		}
	})
}

// After the fix, the child never ends.
func TestEventsWaitOnlyForALimitedTimeForAChild(t *testing.T) {
	var fixed atomic.Bool
	parent := withHandler(guests.Command(abi.RecordRequest, "pay", "/", ""), guests.Call("t/flow", "child", ""))
	pastTest(t, func(run *guests.Run) {
		if run.Key == "bob" {
			parent(run)
		} else if fixed.Load() {
			run.Do(guests.Wait("never"))
		}
	}, func(r *replayer) {
		fixed.Store(false)
		start := time.Now()
		r.play(50)
		r.has("bob", "r20r20g50")
		fixed.Store(true)
		r.undo()
		r.completeAll()
		r.has("bob", "r20g50")
		time.Sleep(time.Until(start.Add(3*time.Hour + 500*time.Millisecond)))
		r.write("bob", "flow#signal.go")
		r.has("bob", "r20g50g10800")
	})
}

func TestAParentContinuesIfTheAcknowledgementFollowsTheDecisionAtOnce(t *testing.T) {
	for _, wait := range []time.Duration{0, 10 * time.Millisecond, 500 * time.Millisecond} {
		pastTest(t, func(run *guests.Run) {
			if run.Key != "bob" {
				pay(run)
				return
			}
			run.Do(guests.Call("t/flow", "child", ""))
			publishAt(run, "s", run.Do(guests.Sleep(2000)))
		}, func(r *replayer) {
			r.play()
			r.undo()
			r.holds("child:forgotten")
			r.decide("child", replayplan.Complete)
			for time.Sleep(wait); ; time.Sleep(200 * time.Millisecond) {
				if _, err := r.Jobs.AcknowledgeRestoreReport(r.t.Context(), "job"); err == nil {
					break
				}
			}
			time.Sleep(15 * time.Second)
			r.has("bob", "s22")
		})
	}
}
