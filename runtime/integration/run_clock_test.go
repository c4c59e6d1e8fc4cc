package integration_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/sdk/abi"
)

// signalBefore waits for the signal "go" until a sleep ends, as the SDKs do, and returns the event that wins.
func signalBefore(run *guests.Run, sleep abi.Record) (_ abi.Record, inTime bool) {
	signal, timeout := run.Step(guests.Wait("go")), run.Step(sleep)
	event := run.Await(signal, timeout)
	run.Write(abi.Record{Kind: abi.RecordDrop, Step: signal + timeout - event.Step})
	return event, event.Step == signal
}

// auction publishes "b" for each signal within 10 minutes of its start, and then "c". It never ends.
func auction(run *guests.Run) abi.Record {
	end := run.Start.Time + 600_000
	for event, open := run.Start, true; open; {
		timeout := guests.Sleep(end - event.Time)
		if end <= event.Time {
			timeout.Flags, timeout.Time = abi.FlagMarker, end*1000
		}
		event, open = signalBefore(run, timeout)
		publish(run, map[bool]string{true: "b", false: "c"}[open])
	}
	return guests.End(run.Do(guests.Wait("never")))
}

func auctionTest(t *testing.T, tasks int, test func(*replayer)) {
	deadlineTest(t, func(r *replayer) {
		r.Modules["auction"] = flowDiary(auction, nil)
		r.compatibility(functions.Release070)
		r.deploy("auction", tasks)
		r.point = r.keep()
		time.Sleep(time.Hour)
		test(r)
	})
}

func TestARunThatComputesItsTimeoutsRepeatsItsOutcome(t *testing.T) {
	for _, tasks := range []int{1, 3} {
		for name, via := range map[string]string{"requests": "", "records": "+"} {
			t.Run(fmt.Sprint(name, tasks), func(t *testing.T) {
				auctionTest(t, tasks, func(r *replayer) {
					r.write("bob", via+"flow")
					for range 3 {
						time.Sleep(4 * time.Minute)
						r.write("bob", via+"flow#signal.go")
					}
					for range 3 {
						r.has("bob", "bbc")
						r.published("bbc")
						r.undo()
					}
				})
			})
		}
	}
}

func TestARestoreDoesNotMoveTheDeadlineOfARun(t *testing.T) {
	for _, start := range []string{"flow", "+flow"} {
		auctionTest(t, 3, func(r *replayer) {
			r.write("bob", start)
			time.Sleep(8 * time.Minute)
			r.undo()
			time.Sleep(time.Minute)
			r.has("bob", "")
			time.Sleep(time.Minute)
			r.has("bob", "c")
			r.published("c")
		})
	}
}

func TestSignalsThatAnOutageHasDelayedAreInTimeInAReplayToo(t *testing.T) {
	auctionTest(t, 3, func(r *replayer) {
		r.write("bob", "flow")
		r.write("ann", "a") // its checkpoint has the start of the run
		r.Crash()
		r.write("bob", "+flow#signal.go +flow#signal.go +flow#signal.go")
		time.Sleep(time.Hour)
		r.Start()
		r.Ready()
		for range 2 {
			time.Sleep(time.Minute)
			r.has("bob", "bbbc")
			r.published("bbbc")
			r.undo()
		}
	})
}

// The log has only one period for all records of a job without the rule.
func TestARunSeesTheCurrentTimeIfTheLogLacksTheTimesOfRecords(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.Modules["auction"] = flowDiary(auction, nil)
		r.deploy("auction", 1)
		r.point = r.keep()
		r.write("ann", "+a")
		time.Sleep(time.Hour)
		r.write("bob", "+flow")
		r.write("ann", "b")
		r.compatibility(functions.Release070)
		r.deploy("auction", 1)
		request := r.request(replayplan.Input{})
		request.KeepCode = true
		r.ok(r.Jobs.Restore(r.t.Context(), "job", request))
		time.Sleep(9 * time.Minute)
		r.has("bob", "")
		time.Sleep(time.Minute)
		r.has("bob", "c")
	})
}

func TestParallelSleepsFireAtTheirPlacesInWhicheverOrderARunBeginsThem(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		var swapped atomic.Bool
		r.Modules["flow"] = flowDiary(func(run *guests.Run) abi.Record {
			durations, words := []int64{60_000, 120_000}, map[uint32]string{}
			if swapped.Load() {
				slices.Reverse(durations)
			}
			for _, millis := range durations {
				words[run.Step(guests.Sleep(millis))] = fmt.Sprint(millis / 60_000)
			}
			for range 2 {
				publish(run, words[run.Next(1, 2).Step])
			}
			return guests.Return("")
		}, nil)
		r.deploy("flow", 2)
		r.point = r.keep()
		r.write("bob", "flow")
		time.Sleep(3 * time.Minute)
		swapped.Store(true)
		r.undo()
		r.has("bob", "12")
		r.published("12")
	})
}

// paying returns a workflow that pays, itself or through a child, and then continues with rest.
func paying(byChild bool, rest func(*guests.Run)) func(*guests.Run) abi.Record {
	return func(run *guests.Run) abi.Record {
		if byChild && run.Key == "bob" {
			run.Do(guests.Call("t/flow", "child", ""))
		} else {
			run.Do(guests.Command(abi.RecordRequest, "pay", "/", ""))
		}
		if run.Key == "bob" {
			rest(run)
			run.Do(guests.Wait("never"))
		}
		return guests.Return("")
	}
}

func TestAHeldCallDoesNotChangeWhetherASignalWasInTime(t *testing.T) {
	for name, c := range map[string]struct {
		byChild bool
		after   time.Duration // the signal is new if this is 0
		want    string
	}{
		"in time":         {after: 30 * time.Second, want: "i"},
		"late":            {after: 90 * time.Second, want: "n"},
		"late, and child": {byChild: true, after: 90 * time.Second, want: "n"},
		"new":             {want: "n"},
	} {
		t.Run(name, func(t *testing.T) {
			deadlineTest(t, func(r *replayer) {
				r.Modules["flow"] = flowDiary(paying(c.byChild, func(run *guests.Run) {
					_, inTime := signalBefore(run, guests.Sleep(60_000))
					publish(run, map[bool]string{true: "i", false: "n"}[inTime])
				}), nil)
				r.deploy("flow", 2)
				r.point = r.keep()
				r.write("bob", "flow")
				if time.Sleep(c.after); c.after != 0 {
					r.write("bob", "flow#signal.go")
				}
				time.Sleep(2 * time.Minute)
				r.undo()
				if c.after == 0 {
					r.write("bob", "flow#signal.go")
				}
				r.decide("", replayplan.Complete)
				r.has("bob", c.want)
				r.published(c.want)
			})
		})
	}
}

func TestARestartAfterADecisionDoesNotPauseAParentAgain(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.Modules["flow"] = flowDiary(paying(true, func(run *guests.Run) {
			run.Do(guests.Sleep(5000))
			publish(run, "s")
		}), nil)
		r.deploy("flow", 3)
		r.point = r.keep()
		r.write("bob", "flow")
		r.has("bob", "s")
		r.undo()
		r.holds("child:forgotten")
		r.decide("child", replayplan.Complete)
		time.Sleep(time.Second)
		r.ok(r.Jobs.Restart(r.t.Context(), "job"))
		time.Sleep(15 * time.Second)
		r.has("bob", "s")
	})
}

// A delayed signal is due just before the timeout, but an outage makes it arrive after that.
func TestASleepThatASignalHasEndedEndsThereAgain(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.Modules["flow"] = flowDiary(func(run *guests.Run) abi.Record {
			signal := guests.Command(abi.RecordSend, "t/flow#signal.go", run.Key, "")
			signal.Time = 59_000
			run.Step(signal)
			run.Step(guests.Sleep(59_500)) // a key fires one timer at a time
			_, inTime := signalBefore(run, guests.Sleep(60_000))
			publish(run, map[bool]string{true: "i", false: "n"}[inTime])
			return guests.End(run.Do(guests.Wait("never")))
		}, nil)
		r.deploy("flow", 1)
		r.point = r.keep()
		r.write("bob", "flow")
		r.write("ann", "a") // its checkpoint has the start of the run
		r.crash()
		for range 2 {
			r.has("bob", "n")
			r.published("n")
			r.undo()
		}
	})
}

func TestAKeyWhoseRunHadExpiredGetsItsSecondRunAgain(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.Modules["flow"] = flowDiary(func(run *guests.Run) abi.Record {
			publish(run, "r")
			return guests.Return("")
		}, nil)
		r.compatibility(functions.Release070)
		adjust := r.adjust
		r.adjust = func(job *functions.Job) {
			adjust(job)
			job.Workflows.Retention = time.Minute
		}
		r.deploy("flow", 2)
		r.point = r.keep()
		r.write("bob", "flow flow")
		time.Sleep(2 * time.Minute)
		r.write("bob", "flow")
		for range 2 {
			r.has("bob", "rr")
			r.published("rr")
			r.undo()
		}
	})
}
