package integration_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// expectStall advances the virtual clock and checks the cause shown in the list of jobs.
func expectStall(t *testing.T, c *runtimetest.Cluster, after time.Duration, want string) {
	t.Helper()
	time.Sleep(after)
	views, err := c.Jobs.Jobs(limited(t))
	if err != nil {
		t.Fatal(err)
	}
	if got := views[0].Stalled; !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("stalled = %q, want %q", got, want)
	}
}

func TestUnpublishedOutputIsShownAsAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 1))
		expectStall(t, c, time.Hour, "") // an idle job is healthy
		held := make(chan struct{})
		release := closer(t, held)
		c.Broker.Publish = func(string, uint64) error { <-held; return nil }
		c.Call("t/counter", "ann", "1")
		expectStall(t, c, 5*time.Second, "")
		expectStall(t, c, 10*time.Second, "committed output has not been published to memory for 15s")
		release()
		expectStall(t, c, time.Second, "")
	})
}

func TestIncompleteCheckpointsAreShownAsAStall(t *testing.T) {
	for name, test := range map[string]struct {
		file  string
		err   error // nil blocks the write
		after time.Duration
		want  string
	}{
		"snapshot hangs": {"/data/", nil, 15 * time.Second, "a checkpoint has been waiting for taskmanager-1"},
		"manifest hangs": {"/manifest-", nil, 15 * time.Second, "the checkpoint storage has not completed a write"},
		"snapshot fails": {"/data/", syscall.ENOSPC, 2 * time.Second, "checkpoints failed: "},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startInFiles(t, counter)
				c.Deploy(c.Job("job", "v1", 1, "t/counter"))
				held := make(chan struct{})
				release := closer(t, held)
				c.Fault(func(step, name string) error {
					if step != "write" || !strings.Contains(name, test.file) {
						return nil
					}
					if test.err == nil {
						<-held
					}
					return test.err
				})
				c.Broker.Produce("in", "ann", []byte("1"))
				expectStall(t, c, test.after, test.want)
				c.Fault(nil)
				release()
				expectStall(t, c, 5*time.Second, "")
			})
		})
	}
}

func TestAStartThatWaitsIsShownAsAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := wired(t, counter, func(config *taskmanager.Config) {
			open := config.Egress
			config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
				e, err := open(r)
				return &faultyEgress{Egress: e, lane: func(l router.Lane) router.Lane { return stuckLane{l} }}, err
			}
		})
		view, err := c.Jobs.Deploy(t.Context(), c.Job("job", "v1", 1), jobmanager.DeployOptions{})
		if err != nil {
			t.Fatal(err)
		}
		expectStall(t, c, 0, "waiting for "+view.Waiting)
	})
}

func TestAnAuthorizationFailureRestartsAJobThatHasRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := succeed(t)
		s.tasks[0].Send("jobmanager/1", &wire.Failed{Attempt: s.attempt, Error: "not authorized", Fatal: true, Denied: true})
		time.Sleep(time.Second)
		if view, err := s.jobs.Job(t.Context(), "job"); err != nil || view.State != jobmanager.Restarting {
			t.Errorf("job is %s, want restarting: %v", view.State, err)
		}
	})
}

func TestARefusedDeployEvictsNoVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, failing := unsteady(t)
		for n := range 20 {
			c.Deploy(c.Job("job", "v1", 1+n%2, "t/counter"))
		}
		failing.Store(3)
		for range 3 {
			_, err := c.Jobs.Deploy(t.Context(), c.Job("job", "v1", 3, "t/counter"), jobmanager.DeployOptions{})
			refused(t, err, "version-does-not-run")
			running(t, c, "job")
		}
		versions, err := c.Jobs.Versions(t.Context(), "job")
		if err != nil || versions[0].Version != 1 || len(versions) > 21 {
			t.Errorf("%d versions from %d, want version 1 kept: %v", len(versions), versions[0].Version, err)
		}
	})
}

func TestARefusedRollbackLeavesDroppedStateNamesFree(t *testing.T) {
	for _, paused := range []bool{false, true} { // refused before and after the version became current
		synctest.Test(t, func(t *testing.T) {
			var broken atomic.Bool
			c := wired(t, bank, func(config *taskmanager.Config) {
				load := config.Modules
				config.Modules = func(ctx context.Context, m *functions.Module) (taskmanager.Module, error) {
					if broken.Load() && m.Digest == "v1" {
						return nil, errors.New("module is gone")
					}
					return load(ctx, m)
				}
			})
			c.Modules["v2"], c.Modules["v3"] = summed("sum:int64"), summed("sum:int64", "name:int64")
			c.Deploy(c.Job("job", "v1", 1))
			c.Deploy(c.Job("job", "v2", 2))
			_, err := c.Jobs.DropState(t.Context(), "job", account, "name", "ann")
			if err == nil && paused {
				_, err = c.Jobs.Pause(t.Context(), "job")
			}
			if err != nil {
				t.Fatal(err)
			}
			broken.Store(true)
			if _, err := c.Jobs.Rollback(t.Context(), "job"); err == nil {
				t.Fatal("rolled back to a module that cannot be loaded")
			}
			c.Deploy(c.Job("job", "v3", 2)) // reuses the name with another type
		})
	}
}

// throttledEgress reports a delay, as the Kafka egress does under a broker quota.
type throttledEgress struct{ router.Egress }

func (throttledEgress) Delay() string { return "broker 2 is throttling" }

func TestAStallIncludesTheCauseThatTheEgressReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := wired(t, counter, func(config *taskmanager.Config) {
			open := config.Egress
			config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
				e, err := open(r)
				return throttledEgress{&faultyEgress{Egress: e, lane: func(l router.Lane) router.Lane { return cutLane{l} }}}, err
			}
		})
		c.Deploy(c.Job("job", "v1", 2))
		c.Call("t/counter", "ann", "1")
		expectStall(t, c, time.Second, "")
		expectStall(t, c, 19*time.Second, "for 20s: broker 2 is throttling")
	})
}

func TestADeletedTopicIsRecordedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := succeed(t)
		for range 2 {
			s.tasks[0].Send("jobmanager/1", &wire.Acknowledge{Attempt: s.attempt, DeletedTopics: []string{"a", "b"}})
		}
		synctest.Wait()
		events, err := s.jobs.Events(t.Context(), "job", 0, false)
		var topics []string
		for _, e := range events {
			if e.Kind == "topic-deleted" {
				topics = append(topics, strings.Fields(e.Detail)[1])
			}
		}
		if err != nil || strings.Join(topics, " ") != "a b" {
			t.Errorf("events for topics %q, want a and b: %v", topics, err)
		}
	})
}
