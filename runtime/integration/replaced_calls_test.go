package integration_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// quoteTest lets bob pay within 30 seconds, which takes 20. His request has the time, so a restore
// replaces it with another call.
func quoteTest(t *testing.T, test func(*replayer)) {
	deadlineTest(t, func(r *replayer) {
		module := deadlineDiary()
		diary := module[0].Run
		module[0].Run = func(c *runtimetest.Call) error {
			if string(c.Value) != "pay" {
				return diary(c)
			}
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: fmt.Append(nil, "/", c.Now), Topic: []byte("done")})
			c.SendLater("t/diary", c.Key, []byte("t"), 30_000, "deadline")
			return nil
		}
		r.Modules["quotes"] = module
		adjust := r.adjust
		r.adjust = func(job *functions.Job) {
			adjust(job)
			job.Services[0].RemembersKeys = 24 * time.Hour
		}
		r.deploy("quotes", 1)
		r.point = r.keep()
		r.latency.Store(int64(20 * time.Second))
		r.write("bob", "pay")
		test(r)
	})
}

func TestADeadlineWaitsForAPendingCallThatAnEarlierRestoreHadReplaced(t *testing.T) {
	quoteTest(t, func(r *replayer) {
		pending := r.keep()
		r.undo()
		time.Sleep(5 * time.Second)
		r.decide("bob", replayplan.Complete)
		time.Sleep(time.Minute)
		r.has("bob", "rt")

		r.point = pending
		r.undo()
		time.Sleep(time.Minute)
		r.has("bob", "")
		r.decide("bob", replayplan.Complete)
		time.Sleep(time.Minute)
		r.has("bob", "rt")
	})
}
