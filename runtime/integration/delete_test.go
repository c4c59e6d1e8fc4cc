package integration_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// slowBroker takes at-least-once output, and acknowledges it when it is told to.
type slowBroker struct {
	mu     sync.Mutex // guards what follows
	open   bool
	closed []func()
	sent   int // batches
}

// acknowledge lets everything through, from here on.
func (b *slowBroker) acknowledge() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.open = true
	for _, done := range b.closed {
		done()
	}
	b.closed = nil
}

func (b *slowBroker) batches() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.sent
}

// unacknowledged starts a cluster whose job writes at-least-once output to a slow broker, and has written some.
func unacknowledged(t *testing.T, configure ...func(*taskmanager.Config)) (*runtimetest.Cluster, *slowBroker) {
	b := &slowBroker{}
	c := wired(t, counter, func(config *taskmanager.Config) {
		for _, change := range configure {
			change(config)
		}
		open := config.Egress
		config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
			e, err := open(r)
			return &clusterEgress{e, func(_ []byte, done func(error)) {
				b.mu.Lock()
				defer b.mu.Unlock()
				b.sent++
				if b.open {
					done(nil)
					return
				}
				b.closed = append(b.closed, func() { done(nil) })
			}}, err
		}
	})
	job := c.Job("job", "v1", 1)
	job.Egresses[0].Delivery = functions.AtLeastOnce
	c.Deploy(job)
	c.Call("t/counter", "ann", "1")
	return c, b
}

func canceled(t *testing.T, c *runtimetest.Cluster, cancel func(*jobmanager.Manager) (jobmanager.JobView, error)) {
	t.Helper()
	if view, err := cancel(c.Jobs); err != nil || view.State != jobmanager.Canceled {
		t.Fatalf("%+v %v", view, err)
	}
}

func owes(err error) bool {
	var p *router.Problem
	return errors.As(err, &p) && p.Type == "job-owes-output"
}

func TestAJobIsNotDeletedWhileItsLastCheckpointHoldsOutputThatNoBrokerHas(t *testing.T) {
	c, broker := unacknowledged(t)
	canceled(t, c, func(m *jobmanager.Manager) (jobmanager.JobView, error) { return m.Cancel(limited(t), "job") })
	if err := c.Jobs.Delete(t.Context(), "job"); !owes(err) || !strings.Contains(err.Error(), "at-least-once output in ") {
		t.Fatalf("the output is lost: %v", err)
	}
	broker.acknowledge()
	if _, err := c.Jobs.Resume(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	if view, err := c.Jobs.Stop(limited(t), "job"); err != nil || view.State != jobmanager.Finished {
		t.Fatalf("%+v %v", view, err)
	}
	if err := c.Jobs.Delete(t.Context(), "job"); err != nil {
		t.Fatalf("all of it is out: %v", err)
	}
}

func TestOutputThatTheBrokerHasIsNotSentAgainBehindACancel(t *testing.T) {
	c, broker := unacknowledged(t)
	broker.acknowledge()
	canceled(t, c, func(m *jobmanager.Manager) (jobmanager.JobView, error) { return m.Cancel(limited(t), "job") })
	before := broker.batches()
	if _, err := c.Jobs.Resume(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	running(t, c, "job")
	if got := broker.batches(); got != before {
		t.Errorf("%d batches are sent again", got-before)
	}
	canceled(t, c, func(m *jobmanager.Manager) (jobmanager.JobView, error) { return m.Cancel(limited(t), "job") })
	if err := c.Jobs.Delete(t.Context(), "job"); err != nil {
		t.Error(err)
	}
}

func TestAtLeastOnceOutputIsDroppedAsAskedAndNamed(t *testing.T) {
	c, broker := unacknowledged(t)
	canceled(t, c, func(m *jobmanager.Manager) (jobmanager.JobView, error) { return m.Cancel(limited(t), "job") })
	canceled(t, c, func(m *jobmanager.Manager) (jobmanager.JobView, error) { return m.CancelDiscarding(limited(t), "job") })
	events, err := c.Jobs.Events(t.Context(), "job", 0, false)
	if err != nil || !slices.ContainsFunc(events, func(e jobmanager.Event) bool {
		return e.Kind == "output-discarded" && strings.Contains(e.Detail, "at-least-once output in ")
	}) {
		t.Errorf("what is dropped is not named: %+v %v", events, err)
	}
	before := broker.batches()
	if _, err := c.Jobs.Resume(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	running(t, c, "job")
	if got := broker.batches(); got != before {
		t.Errorf("what was dropped is sent: %d batches", got-before)
	}
	canceled(t, c, func(m *jobmanager.Manager) (jobmanager.JobView, error) { return m.CancelDiscarding(limited(t), "job") })
	if err := c.Jobs.Delete(t.Context(), "job"); err != nil {
		t.Error(err)
	}
}

func TestAFailedJobIsNotDeletedWhileItOwesOutput(t *testing.T) {
	c := start(t, counter)
	job := c.Job("job", "v1", 1)
	job.Restart = functions.Restart{Strategy: "none"}
	c.Deploy(job)
	held := make(chan struct{})
	release := closer(t, held)
	c.Broker.Publish = func(string, uint64) error { <-held; return errors.New("the broker is gone") }
	c.Call("t/counter", "ann", "5")
	release()
	inStateSoon(t, c, jobmanager.Failed)
	if err := c.Jobs.Delete(t.Context(), "job"); !owes(err) || !strings.Contains(err.Error(), "outbox ") {
		t.Fatalf("the output is lost: %v", err)
	}
	canceled(t, c, func(m *jobmanager.Manager) (jobmanager.JobView, error) { return m.CancelDiscarding(limited(t), "job") })
	if err := c.Jobs.Delete(t.Context(), "job"); err != nil {
		t.Error(err)
	}
}

// deleteInDoubt has the write of a tombstone fail at a step, which is the third record of its job.
func deleteInDoubt(t *testing.T, c *runtimetest.Cluster, step string) {
	t.Helper()
	c.Fault(func(at, name string) error {
		if at == step && name == "registry/job/0000000000000003" {
			return syscall.EIO
		}
		return nil
	})
	if err := c.Jobs.Delete(t.Context(), "job"); !errors.Is(err, syscall.EIO) || !strings.Contains(err.Error(), "may have been deleted") {
		t.Fatal(err)
	}
	c.Fault(nil)
}

// The next JobManager may have read the tombstone, and removed the state: the job would come back without.
func TestADeletionInDoubtIsNotTakenBackWhenItsTombstoneIsThere(t *testing.T) {
	for name, test := range map[string]struct {
		next     func(context.Context, *jobmanager.Manager) error
		needsJob bool
	}{
		"Nothing": {func(context.Context, *jobmanager.Manager) error { return nil }, false},
		"Delete":  {func(ctx context.Context, m *jobmanager.Manager) error { return m.Delete(ctx, "job") }, false},
		"Savepoint": {func(ctx context.Context, m *jobmanager.Manager) error {
			_, err := m.CreateSavepoint(ctx, "job", "late")
			return err
		}, true},
	} {
		for step, there := range map[string]bool{"write": false, "ack": true} {
			t.Run(name+"/"+step, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := start(t, counter)
					c.Deploy(c.Job("job", "v1", 1))
					if _, err := c.Jobs.Stop(t.Context(), "job"); err != nil {
						t.Fatal(err)
					}
					deleteInDoubt(t, c, step)
					if err := test.next(t.Context(), c.Jobs); (err != nil) != (there && test.needsJob) {
						t.Errorf("what follows: %v", err)
					}
					time.Sleep(time.Minute)
					if view, err := c.Jobs.Job(t.Context(), "job"); (err != nil) != (there || name == "Delete") {
						t.Errorf("the job is %q: %v", view.State, err)
					}
					c.Deploy(c.Job("job", "v1", 1))
				})
			})
		}
	}
}

func TestAJobThatWaitsIsNotCalledDeployedBehindItsTombstone(t *testing.T) {
	for name, deploys := range map[string]bool{"DeployedAgain": true, "LeftAlone": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, counter)
				job := c.Job("job", "v1", 1)
				job.Restart = functions.Restart{Strategy: "fixed-delay", Delay: time.Hour}
				c.Deploy(job)
				c.Fault(noRoom("write"))
				c.Call("t/counter", "ann", "1")
				inStateSoon(t, c, jobmanager.Restarting)
				deleteInDoubt(t, c, "ack")
				if deploys {
					if view, err := c.Jobs.Deploy(t.Context(), job, jobmanager.DeployOptions{}); err == nil {
						t.Errorf("deployed: %+v", view)
					}
				}
				time.Sleep(time.Minute)
				if view, err := c.Jobs.Job(t.Context(), "job"); err == nil {
					t.Errorf("the job is %s", view.State)
				}
			})
		})
	}
}
