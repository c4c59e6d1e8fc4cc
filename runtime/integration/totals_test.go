package integration_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func expectTotals(t *testing.T, c *runtimetest.Cluster, want checkpoint.IngressTotals) {
	t.Helper()
	time.Sleep(10 * time.Second)
	view, err := c.Jobs.Job(t.Context(), "job")
	if err != nil || view.Totals == nil || view.Totals.Incomplete || view.Totals.Ingresses["in"] != want {
		t.Fatalf("totals %+v, want %+v: %v", view.Totals, want, err)
	}
}

func TestTotalsCountEachRecordOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startInFiles(t, counter)
		job := c.Job("job", "v1", 2, "t/counter")
		job.Ingresses[0].Invalid.Tombstone = functions.InvalidSkip
		c.Deploy(job)
		for i, interrupt := range []func() error{
			func() error { c.Fault(nil); return nil }, // the aborted epochs join the next
			func() error { c.Crash(); c.Fault(nil); c.Start(); return nil },
			func() error {
				c.Fault(nil)
				_, err := c.Jobs.Scale(t.Context(), "job", 3, jobmanager.DeployOptions{})
				return err
			},
		} {
			c.Fault(func(step, name string) error {
				if step == "write" && strings.Contains(name, "/data/") {
					return syscall.ENOSPC
				}
				return nil
			})
			for key := range 5 {
				c.Broker.Produce("in", fmt.Sprint(key), []byte("1"))
			}
			c.Broker.Produce("in", "a", nil)
			c.Broker.Produce("in", "b", nil)
			c.Broker.Produce("in", "", []byte("no key"))
			time.Sleep(time.Second)
			if err := interrupt(); err != nil {
				t.Fatal(err)
			}
			n := uint64(i + 1)
			expectTotals(t, c, checkpoint.IngressTotals{Read: 8 * n, Delivered: 5 * n, Skipped: 2 * n, DeadLettered: n})
		}
	})
}

func TestTotalsOfAnIngressWithSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, wordSteps(&atomic.Bool{}))
		for _, line := range []string{"a b c", "the a", "#tag", "the", "the the", "a bad"} {
			c.Broker.Produce("in", "", []byte(line))
		}
		c.Deploy(wordJob(t, c, ""))
		expectTotals(t, c, checkpoint.IngressTotals{Read: 6, Delivered: 3, Filtered: 2, DeadLettered: 1})
	})
}
