package integration_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// interruptedTest gives a test each way to interrupt a replay. The test then restores r.point.
func interruptedTest(t *testing.T, test func(r *replayer, interrupt func(replayplan.Input))) {
	for name, next := range map[string]func(r *replayer, undo uint64){
		"same point":          func(*replayer, uint64) {},
		"point in the replay": func(r *replayer, _ uint64) { r.point = r.keep() },
		"undo of an undo": func(r *replayer, undo uint64) {
			r.point = fmt.Sprint(undo)
			r.point = fmt.Sprint(r.replay(replayplan.Input{}).Undo)
		},
	} {
		t.Run(name, func(t *testing.T) {
			replayTest(t, func(r *replayer) {
				test(r, func(in replayplan.Input) {
					r.latency.Store(int64(time.Hour))
					view := r.replay(in)
					r.counts("waits", view.Waiting != "", true)
					next(r, view.Undo)
					r.latency.Store(0)
				})
			})
		})
	}
}

func TestOutputOfAFailedRequestIsPublishedAfterAnInterruptedReplay(t *testing.T) {
	interruptedTest(t, func(r *replayer, interrupt func(replayplan.Input)) {
		r.write("ann", "call x")
		published := r.Broker.Count("out")
		interrupt(replayplan.Input{FailedRequests: "replay"})
		for range 3 {
			r.replay(replayplan.Input{FailedRequests: "replay"})
			r.has("ann", "arx")
			r.counts("output", r.Broker.Count("out"), published+1)
		}
	})
}

func TestOutputOfAPendingCallIsPublishedAfterAnInterruptedReplay(t *testing.T) {
	interruptedTest(t, func(r *replayer, interrupt func(replayplan.Input)) {
		r.write("ann", "call b")
		r.latency.Store(int64(time.Hour))
		r.write("bob", "call")
		published := r.Broker.Count("out")
		interrupt(replayplan.Input{})
		for range 3 {
			r.replay(replayplan.Input{})
			r.has("bob", "r")
			r.counts("output", r.Broker.Count("out"), published+1)
		}
	})
}

func TestADeadlineWaitsForADecidedCallAfterARestoreIntoAReplay(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		restore := func() {
			request := r.request(replayplan.Input{RepeatedOutput: replayplan.Publish})
			request.AcceptRepeats = false
			r.ok(r.Jobs.Restore(r.t.Context(), "job", request))
		}
		held := func() {
			time.Sleep(30 * time.Second)
			r.has("bob", "")
		}
		r.write("ann", "get a")
		r.latency.Store(int64(50 * time.Second))
		r.write("bob", "pay")
		r.latency.Store(0)
		restore()
		held()
		r.decide("bob", replayplan.Complete)
		r.has("bob", "rt")

		r.latency.Store(int64(50 * time.Second))
		restore()
		r.point = r.keep() // the replay waits for ann's call
		r.latency.Store(0)
		time.Sleep(time.Minute)
		held()
		restore()
		held()
		r.decide("bob", replayplan.Complete)
		r.has("bob", "rt")
	})
}

func TestSkipOmitsTheOutputOfACallThatAnEarlierReplayHolds(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.deploy("good", 1)
		r.point = r.keep()
		r.write("bob", "call")
		r.has("bob", "r")
		published := r.Broker.Count("out")
		request := r.request(replayplan.Input{RepeatedOutput: replayplan.Publish})
		request.AcceptRepeats = false
		r.ok(r.Jobs.Restore(r.t.Context(), "job", request))
		r.holds("bob:forgotten")
		r.undo()
		r.decide("bob", replayplan.Complete)
		r.has("bob", "c")
		r.counts("output", r.Broker.Count("out"), published)
	})
}

func TestAReplacedRestoreDoesNotReturnTheReportOfTheNext(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.write("ann", "call b")
		r.latency.Store(int64(time.Hour))
		first := make(chan jobmanager.RestoreView)
		go func() {
			view, _ := r.Jobs.Restore(r.t.Context(), "job", r.request(replayplan.Input{}))
			first <- view
		}()
		time.Sleep(5 * time.Second)
		r.latency.Store(0)
		r.counts("the second restore has a report", r.replay(replayplan.Input{}).Report != nil, true)
		if view := <-first; view.Report != nil || !strings.Contains(view.Waiting, "replaced") {
			r.t.Errorf("the first restore waits for %q, and has the report %v", view.Waiting, view.Report)
		}
	})
}

// The second call of a chain is unfinished, but neither the state nor a replay has it while the first is held.
func TestOutputBehindAHeldCallIsPublishedOnce(t *testing.T) {
	for name, next := range map[string]func(*replayer){
		"restart":      func(r *replayer) { r.undo(); r.crash() },
		"two restores": func(r *replayer) { r.undo(); r.undo() },
		"undo": func(r *replayer) {
			first := r.point
			r.point = fmt.Sprint(r.undo().Undo)
			r.undo()
			r.point = first
			r.undo()
		},
	} {
		t.Run(name, func(t *testing.T) {
			deadlineTest(t, func(r *replayer) {
				r.Modules["chain"] = chainDiary()
				r.deploy("chain", 2)
				r.point = r.keep()
				r.latency.Store(int64(30 * time.Second))
				r.write("bob", "call")
				time.Sleep(40 * time.Second)
				r.has("bob", "r")
				published := r.Broker.Count("out")
				next(r)
				for range 2 {
					for range 2 {
						time.Sleep(time.Minute)
						r.decide("bob", replayplan.Complete)
					}
					r.has("bob", "cc")
					r.counts("output", r.Broker.Count("out"), published+1)
					r.undo()
				}
			})
		})
	}
}

// chainDiary is a diary whose first result makes a second call.
func chainDiary() runtimetest.Module {
	module := diary(false)
	write := module[0].Run
	module[0].Run = func(c *runtimetest.Call) error {
		if abi.PseudoHeader(c.Ext, abi.HeaderStatus) != nil && len(c.States[0]) == 0 {
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/second"), Topic: []byte("done")})
		}
		return write(c)
	}
	return module
}

func TestAResultKeepsItsPlaceAfterARestoreToAPointThatWaitsForIt(t *testing.T) {
	for _, status := range []int64{200, 402} {
		replayTest(t, func(r *replayer) {
			r.deploy("good", 1)
			r.point = r.keep()
			r.status.Store(status)
			r.write("bob", "call timer")
			time.Sleep(2 * time.Second)
			r.write("bob", "b")
			r.has("bob", "rtb")
			publish := replayplan.Input{RepeatedOutput: replayplan.Publish}
			r.latency.Store(int64(time.Hour))
			r.replay(publish)
			r.point = r.keep()
			r.latency.Store(int64(time.Second))
			r.replay(publish)
			r.has("bob", "rtb")
		})
	}
}
