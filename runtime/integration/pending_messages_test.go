package integration_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/messageplan"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func dropMessages(t *testing.T, c *runtimetest.Cluster, drop messageplan.Drop, want int64) messageplan.PendingMessages {
	t.Helper()
	view, err := c.Jobs.DropMessages(t.Context(), "job", drop)
	if err != nil || view.Droppable != want || view.Dropped != (want > 0 && !drop.DryRun) {
		t.Fatalf("drop %+v: got %+v, %v; want %d messages", drop, view, err, want)
	}
	time.Sleep(2 * time.Second)
	return view
}

func wantPending(t *testing.T, c *runtimetest.Cluster, want ...string) {
	t.Helper()
	time.Sleep(2 * time.Second)
	view, err := c.Jobs.Messages(t.Context(), "job", messageplan.Selection{}, 100)
	var got []string
	for _, m := range view.Items {
		got = append(got, strings.Join([]string{m.Key, m.Kind, m.Status}, " "))
	}
	slices.Sort(got)
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("pending: %q, %v; want %q", got, err, want)
	}
}

func TestWhoeverWaitsForADroppedMessageGetsAnError(t *testing.T) {
	withFlows(t, nil, func(t *testing.T, c flows) {
		job := c.job("v1")
		job.Modules[0].Retry = functions.Retry{Attempts: 9, Backoff: time.Hour, MaxBackoff: time.Hour}
		c.Deploy(job)
		c.post("caller", "call t/f other break", "202")
		time.Sleep(time.Second)
		statuses := make(chan string, 2)
		request := func(key, body string) {
			for {
				a, err := c.Tasks.Dispatch(t.Context(), &router.Call{Namespace: "default", Type: "t/f", Key: []byte(key), Idempotency: "once", Body: []byte(body)})
				if err == nil && a.Status < 500 || t.Context().Err() != nil {
					statuses <- fmt.Sprint(a.Status)
					return
				}
				time.Sleep(time.Second)
			}
		}
		go request("held", "doomed") // its message queues behind the failed one
		go request("retried", "break")
		time.Sleep(time.Second)
		wantPending(t, c.Cluster, "other message queued", "other message queued", "retried request queued")

		if plan := dropMessages(t, c.Cluster, messageplan.Drop{All: true, DryRun: true}, 3); plan.Awaited != 3 {
			t.Errorf("plan: %+v", plan)
		}
		dropMessages(t, c.Cluster, messageplan.Drop{Selection: messageplan.Selection{Function: "t/flow"}}, 0)
		dropMessages(t, c.Cluster, messageplan.Drop{All: true}, 3)
		c.post("caller/result", "", "[410=a pending message was dropped")
		if got := <-statuses + <-statuses; got != "410410" {
			t.Errorf("the clients got %s", got)
		}
		wantPending(t, c.Cluster)
	})
}

func TestADropLeavesTimersAndWhatIsNotSelected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, runtimetest.Module{{Type: "t/later", Run: func(c *runtimetest.Call) error {
			if string(c.Value) != "go" {
				c.Put("out", c.Key, nil)
				return nil
			}
			c.SendLater("t/later", c.Key, nil, 3600_000, "timer")
			for _, key := range []string{"a1", "a2", "b"} {
				c.SendLater("t/later", key, nil, 3600_000, "")
			}
			return nil
		}}})
		c.Deploy(c.Job("job", "v1", 2))
		c.Call("t/later", "a", "go")
		for _, bad := range []messageplan.Selection{{}, {Function: "t/typo"}, {Function: "typo"}} {
			if _, err := c.Jobs.DropMessages(t.Context(), "job", messageplan.Drop{Selection: bad}); err == nil {
				t.Errorf("%#v is accepted", bad)
			}
		}
		dropMessages(t, c, messageplan.Drop{All: true}, 0)
		dropMessages(t, c, messageplan.Drop{Selection: messageplan.Selection{Prefix: "a", Delayed: true}}, 2)
		wantPending(t, c, "a timer delayed", "b message delayed")
		time.Sleep(2 * time.Hour)
		if got := wait(t, c, "out", 2); len(got) != 2 {
			t.Errorf("got %v; want the records of a and b", got)
		}
		c.Stop()
	})
}

func TestADropDoesNotTrustAnOldCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, runtimetest.Module{{Type: "t/later", Run: func(c *runtimetest.Call) error {
			busy, err := time.ParseDuration(string(c.Value))
			time.Sleep(busy)
			c.SendLater("t/later", "b", []byte("0s"), 24*3600_000, "")
			return err
		}}})
		job := c.Job("job", "v1", 1)
		job.Checkpoints.Interval = time.Hour
		c.Deploy(job)
		send := func(busy string) {
			go func() {
				_, _ = c.Tasks.Dispatch(t.Context(), &router.Call{Namespace: "default", Type: "t/later", Key: []byte("a"), Body: []byte(busy)})
			}()
			time.Sleep(2 * time.Second)
		}
		drop := messageplan.Drop{Selection: messageplan.Selection{Delayed: true}}
		send("20s")
		if plan := dropMessages(t, c, messageplan.Drop{Selection: drop.Selection, DryRun: true}, 0); plan.Age < 2000 {
			t.Errorf("the plan's checkpoint is %v ms old", plan.Age)
		}
		dropMessages(t, c, drop, 1)

		send("90s")
		var p *router.Problem
		if view, err := c.Jobs.DropMessages(t.Context(), "job", drop); !errors.As(err, &p) {
			t.Fatalf("without a checkpoint: %+v, %v", view, err)
		}
		explained(t, p, "no-commit", "nothing was dropped")
		time.Sleep(time.Minute)
		c.Stop()
	})
}

func TestADropFreesTheQuotaOfAStoppedJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, growing)
		c.Deploy(c.Job("job", "v1", 2))
		limitDefault(t, c, functions.Quota{Storage: 8 * storageQuota})
		c.Call("t/echo", "0", "0")
		time.Sleep(time.Minute)
		if _, err := c.Jobs.Cancel(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		before := defaultUsage(t, c).Used.Storage
		if _, err := c.Jobs.DropMessages(t.Context(), "job", messageplan.Drop{All: true}); err != nil {
			t.Fatal(err)
		}
		if after := defaultUsage(t, c); before < 7*storageQuota || after.Used.Storage > storageQuota {
			t.Errorf("%d bytes before the drop, and then %+v", before, after.Stored)
		}
		c.Stop()
	})
}

func TestAnErasureFreesTheQuotaOfAStoppedJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 100_000
		c := start(t, runtimetest.Module{{Type: "t/keep", States: []string{"value"}, Run: func(c *runtimetest.Call) error {
			c.Set(0, make([]byte, size))
			c.SendLater("t/keep", c.Key, make([]byte, size), 3600_000, "timer")
			return nil
		}}})
		c.Deploy(c.Job("job", "v1", 2))
		for _, key := range []string{"a", "b", "c"} {
			c.Call("t/keep", key, "")
		}
		if _, err := c.Jobs.Stop(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Jobs.Erase(t.Context(), "job", jobmanager.Erasure{Keys: []string{"a", "b"}}); err != nil {
			t.Fatal(err)
		}
		if after := defaultUsage(t, c); after.Used.Storage < 2*size || after.Used.Storage > 2*size+1000 {
			t.Errorf("one value and one timer of %d bytes are counted as %+v", size, after.Stored)
		}
		c.Stop()
	})
}
