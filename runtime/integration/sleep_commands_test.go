package integration_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

type operatorCommand func(context.Context, *runtimetest.Cluster) (any, error)

// Users cannot know when a job sleeps or wakes, so their commands must work at every step of both.
func TestCommandsWorkWhileAJobGoesToSleepOrWakes(t *testing.T) {
	echo := functions.TypeName{Namespace: "t", Name: "echo"}
	for name, command := range map[string]operatorCommand{
		"savepoint": func(ctx context.Context, c *runtimetest.Cluster) (any, error) {
			if _, err := c.Jobs.CreateSavepoint(ctx, "job", "saved"); err != nil {
				return nil, err
			}
			return c.Jobs.State(ctx, "job", echo, "ann", jobmanager.StateRead{At: "saved"})
		},
		"shadow": func(ctx context.Context, c *runtimetest.Cluster) (any, error) {
			return c.Jobs.StartShadow(ctx, sleepy(c.Job("job", "v2", 2, "t/echo")))
		},
		"deploy": func(ctx context.Context, c *runtimetest.Cluster) (any, error) {
			return c.Jobs.Deploy(ctx, sleepy(c.Job("job", "v2", 2, "t/echo")), jobmanager.DeployOptions{})
		},
		"scale": func(ctx context.Context, c *runtimetest.Cluster) (any, error) {
			return c.Jobs.Scale(ctx, "job", 1, jobmanager.DeployOptions{})
		},
		"stop": func(ctx context.Context, c *runtimetest.Cluster) (any, error) {
			return c.Jobs.StopWithSavepoint(ctx, "job", "saved")
		},
		"read": func(ctx context.Context, c *runtimetest.Cluster) (any, error) {
			return c.Jobs.State(ctx, "job", echo, "ann", jobmanager.StateRead{})
		},
		"edit": func(ctx context.Context, c *runtimetest.Cluster) (any, error) {
			return c.Jobs.EditState(ctx, "job", echo, "ann", jobmanager.StateEdit{State: "n", Form: jobmanager.FormText, Value: []byte("7")})
		},
	} {
		t.Run(name, func(t *testing.T) {
			for at, reached := int64(1), true; reached && !t.Failed(); at++ {
				synctest.Test(t, func(t *testing.T) { reached = duringSleepCycle(t, at, command) })
				if at == 1 && !reached {
					t.Error("the command never ran")
				}
			}
		})
	}
}

// duringSleepCycle lets a job sleep and wake, and runs a command during the given storage operation.
// It reports whether there were that many operations.
func duringSleepCycle(t *testing.T, at int64, command operatorCommand) bool {
	c := shadowCluster(t, nil)
	c.Start()
	c.Ready()
	c.Deploy(sleepy(c.Job("job", "v1", 2, "t/echo")))
	c.Broker.Produce("in", "ann", []byte("1"))
	time.Sleep(3 * time.Second)
	var steps atomic.Int64
	var work sync.WaitGroup
	c.Fault(func(step, file string) error {
		if steps.Add(1) == at {
			work.Go(func() {
				if _, err := command(t.Context(), c); err != nil {
					t.Errorf("at operation %d, %s of %s: %v", at, step, file, err)
				}
			})
			time.Sleep(time.Millisecond) // the command arrives before the operation ends
		}
		return nil
	})
	time.Sleep(10 * time.Second)
	c.Broker.Produce("in", "ann", []byte("2"))
	time.Sleep(2 * time.Second)
	c.Fault(nil)
	synctest.Wait()
	work.Wait()
	return steps.Load() >= at
}

func TestASavepointWaitsUpToAMinuteForAnAutoscaledJobToRescale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, runtimetest.Module{{Type: "t/slow", Run: func(*runtimetest.Call) error {
			time.Sleep(90 * time.Second) // delays the rescale's final checkpoint
			return nil
		}}})
		c.Deploy(sleepy(c.Job("job", "v1", 2, "t/slow")))
		c.Broker.Produce("in", "ann", []byte("1"))
		time.Sleep(time.Second)
		var scaling sync.WaitGroup
		defer scaling.Wait()
		scaling.Go(func() {
			if _, err := c.Jobs.Scale(t.Context(), "job", 1, jobmanager.DeployOptions{}); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(time.Second)
		_, err := c.Jobs.CreateSavepoint(t.Context(), "job", "saved")
		problem, _ := errors.AsType[*router.Problem](err)
		explained(t, problem, "job-not-running")
		if saved, err := c.Jobs.CreateSavepoint(t.Context(), "job", "saved"); err != nil || saved.Version != 2 {
			t.Errorf("the second savepoint has version %d, error %v; want version 2", saved.Version, err)
		}
	})
}
