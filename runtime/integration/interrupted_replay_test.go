package integration_test

import (
	"testing"
	"time"

	"github.com/weir-run/weir/internal/shared/replayplan"
)

// interruptedTest runs a test twice. Its second restore returns to the point of the first, or to one inside the first's replay.
func interruptedTest(t *testing.T, test func(r *replayer, interrupt func(replayplan.Input))) {
	for name, inside := range map[string]bool{"same point": false, "point in the replay": true} {
		t.Run(name, func(t *testing.T) {
			replayTest(t, func(r *replayer) {
				test(r, func(in replayplan.Input) {
					r.latency.Store(int64(time.Hour))
					r.counts("waits", r.replay(in).Waiting != "", true)
					if inside {
						r.point = r.keep()
					}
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
