package integration_test

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestCommittedStateIsReadableOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		job := c.Job("job", "v1", 1, "t/counter")
		job.Restart.Delay = time.Minute
		c.Deploy(job)
		c.Call("t/counter", "ann", "5")
		function, read := functions.TypeName{Namespace: "t", Name: "counter"}, jobmanager.StateRead{Committed: true}
		want := shown(t, c, function, "ann", read)
		c.Fault(func(step, _ string) error {
			if step == "write" {
				return syscall.ENOSPC
			}
			return nil
		})
		c.Broker.Produce("in", "ann", []byte("1"))
		stateAfter(t, c, 150*time.Second, "job", jobmanager.Restarting)
		if got := shown(t, c, function, "ann", read); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}
