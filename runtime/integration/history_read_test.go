package integration_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestASleepingJobShowsHistoryUntilItExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		job := sleepy(c.Job("job", "v1", 2, "t/counter"))
		job.History = functions.History{Functions: []string{"t/counter"}, HistoryLimit: functions.HistoryLimit{Last: 5, KeepFor: time.Minute}}
		c.Deploy(job)
		increment(t, c, 1)
		before := stateAfter(t, c, 10*time.Second, "job", jobmanager.Sleeping)
		for _, want := range []int{1, 0} {
			past, err := c.Jobs.KeyHistory(t.Context(), "job", functions.TypeName{Namespace: "t", Name: "counter"}, "ann", "")
			if err != nil || len(past.Entries) != want {
				t.Fatalf("got %+v, %v; want %d entries", past, err, want)
			}
			if after := stateAfter(t, c, time.Minute, "job", jobmanager.Sleeping); after.Attempt != before.Attempt {
				t.Error("the read woke the job")
			}
		}
	})
}
