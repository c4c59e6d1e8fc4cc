package integration_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/sdk/abi"
)

// reportSignal waits for the signal "go" for some milliseconds, and publishes whether it was in time.
func reportSignal(run *guests.Run, timeout int64) {
	event, inTime := signalBefore(run, guests.Sleep(timeout))
	publishAt(run, map[bool]string{true: "i", false: "n"}[inTime], event)
}

// raceChild makes bob wait 20 seconds for a child that sleeps.
func raceChild(run *guests.Run, sleep int64) {
	if run.Key != "bob" {
		run.Do(guests.Sleep(sleep))
		return
	}
	child, timeout := run.Step(guests.Call("t/flow", "child", "")), run.Step(guests.Sleep(20_000))
	event := run.Next(child, timeout)
	if event.Step == child {
		run.Write(abi.Record{Kind: abi.RecordDrop, Step: timeout})
	}
	publishAt(run, map[bool]string{true: "r", false: "t"}[event.Step == child], event)
}

func TestTheSleepsThatAFixAddsEndOnTheClockOfTheReplay(t *testing.T) {
	for name, c := range map[string]struct {
		body          func(run *guests.Run, fixed bool)
		signals       []int
		before, after string
	}{
		"faster child":   {func(run *guests.Run, fixed bool) { raceChild(run, map[bool]int64{false: 35_000, true: 5000}[fixed]) }, nil, "t20", "r5"},
		"slower child":   {func(run *guests.Run, fixed bool) { raceChild(run, map[bool]int64{false: 5000, true: 12_000}[fixed]) }, nil, "r5", "r12"},
		"too slow child": {func(run *guests.Run, fixed bool) { raceChild(run, map[bool]int64{false: 5000, true: 35_000}[fixed]) }, nil, "r5", "t20"},
		"new child": {func(run *guests.Run, fixed bool) {
			if run.Key != "bob" {
				run.Do(guests.Sleep(10_000))
				return
			}
			if fixed {
				run.Do(guests.Call("t/flow", "child", ""))
			}
			reportSignal(run, 10_000)
		}, []int{35}, "n10", "n20"},
		"later sleep": {func(run *guests.Run, fixed bool) {
			if fixed {
				run.Do(guests.Sleep(30_000))
			}
			reportSignal(run, 40_000)
		}, []int{50}, "n40", "i50"},
	} {
		t.Run(name, func(t *testing.T) {
			var fixed atomic.Bool
			pastTest(t, func(run *guests.Run) { c.body(run, fixed.Load()) }, func(r *replayer) {
				fixed.Store(false)
				r.play(c.signals...)
				r.has("bob", c.before)
				fixed.Store(true)
				for range 2 {
					r.undo()
					r.has("bob", c.after)
				}
			})
		})
	}
}

func TestASleepThatAFixAddsAfterAHeldCallEndsAtItsDueTime(t *testing.T) {
	var fixed atomic.Bool
	pastTest(t, func(run *guests.Run) {
		if pay(run); fixed.Load() {
			publishAt(run, "s", run.Do(guests.Sleep(30_000)))
		}
	}, func(r *replayer) {
		fixed.Store(false)
		r.play()
		fixed.Store(true)
		r.undo()
		r.completeAll()
		r.has("bob", "s50")
	})
}

func TestANewSignalDoesNotEndTheTimeoutThatAFixAddsAfterAHeldCall(t *testing.T) {
	for _, waiter := range []string{"bob", "child"} {
		t.Run(waiter, func(t *testing.T) {
			var fixed atomic.Bool
			pastTest(t, func(run *guests.Run) {
				if run.Key == "bob" {
					pay(run)
				}
				if fixed.Load() && run.Key == waiter {
					_, inTime := signalBefore(run, guests.Sleep(60_000))
					publish(run, map[bool]string{true: "i", false: "n"}[inTime])
				} else if fixed.Load() {
					run.Do(guests.Call("t/flow", waiter, ""))
				}
				run.Do(guests.Sleep(3000))
			}, func(r *replayer) {
				fixed.Store(false)
				r.play()
				fixed.Store(true)
				r.undo()
				r.holds("bob:forgotten")
				r.decide("bob", replayplan.Complete)
				time.Sleep(20 * time.Second)
				r.write(waiter, "flow#signal.go")
				r.has("bob", "i")
				r.undo()
				r.completeAll()
				r.has("bob", "i")
			})
		})
	}
}

func TestASleepThatAFixAddsWaitsForTheBacklogOfAnOutage(t *testing.T) {
	var timeout atomic.Int64
	pastTest(t, func(run *guests.Run) { reportSignal(run, timeout.Load()) }, func(r *replayer) {
		timeout.Store(60_000)
		r.write("bob", "flow")
		r.write("ann", "a") // its checkpoint has the start of the run
		r.Crash()
		r.write("bob", "+flow#signal.go")
		time.Sleep(time.Hour)
		r.Start()
		r.Ready()
		r.has("bob", "i3603")
		timeout.Store(120_000)
		r.undo()
		r.has("bob", "i3603")
	})
}

// The peer's call has no trail through bob, whose second signal is direct.
func TestATimeoutThatHadLostWaitsForTheHeldCallOfAnotherRun(t *testing.T) {
	pastTest(t, func(run *guests.Run) {
		if run.Key == "bob" {
			reportSignal(run, 30_000)
			publishAt(run, "g", run.Do(guests.Wait("go")))
			return
		}
		pay(run)
		run.Step(guests.Command(abi.RecordSend, "t/flow#signal.go", "bob", ""))
	}, func(r *replayer) {
		r.write("peer", "flow")
		r.play(50)
		r.has("bob", "i19g50")
		for _, crashes := range []bool{false, true} {
			r.undo()
			if time.Sleep(5 * time.Minute); crashes {
				r.crash()
			}
			r.completeAll()
			r.has("bob", "i19g50")
			r.published("i19g50")
		}
	})
}

func TestAChildIsCancelledAtItsFirstTimeAfterAHeldCall(t *testing.T) {
	pastTest(t, func(run *guests.Run) {
		if run.Key != "bob" {
			run.Do(guests.Sleep(30_000))
			publish(run, map[bool]string{true: "c", false: "s"}[run.Cancelled])
			return
		}
		pay(run)
		run.Do(guests.Call("t/flow", "child", ""))
	}, func(r *replayer) {
		r.write("bob", "flow")
		time.Sleep(35 * time.Second)
		r.write("bob", "flow#cancel")
		r.has("bob", "c")
		time.Sleep(time.Minute)
		r.undo()
		r.completeAll()
		r.has("bob", "c")
	})
}

func TestAHeldCallDoesNotMakeAScheduleSkipItsEarlierRuns(t *testing.T) {
	pastTest(t, func(run *guests.Run) {
		pay(run)
		publish(run, "r")
	}, func(r *replayer) {
		adjust := r.adjust
		r.adjust = func(job *functions.Job) {
			adjust(job)
			job.Schedules = []functions.Schedule{schedule("s", "0 1-3 1 1 *", "t/flow")}
			job.Schedules[0].Overlap = functions.OverlapSkip
		}
		r.deploy("flow", 2)
		r.point = r.keep()
		time.Sleep(4 * time.Hour)
		r.has("bob", "rrr")
		r.undo()
		r.completeAll()
		r.has("bob", "rrr")
		r.published("rrr")
	})
}
