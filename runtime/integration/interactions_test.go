package integration_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

func TestAPartitionThatWaitsForASlowTaskIsNotIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		module := slices.Clone(rollup)
		module[1].Run = func(c *runtimetest.Call) error {
			time.Sleep(time.Duration(len(c.Value)) * time.Second)
			return rollup[1].Run(c)
		}
		c := start(t, module)
		job := c.Job("job", "v1", 1, "t/tens")
		job.Ingresses[0].Watermark.IdleTimeout = 3 * time.Second
		c.Deploy(job)
		time.Sleep(2 * time.Second)
		produceAt(c, allPartitions, 5, 100)
		time.Sleep(20 * time.Second)
		settlesOn(t, c, "4@99")
		produceAt(c, allPartitions, 105, 200) // all partitions are idle by now
		time.Sleep(20 * time.Second)
		settlesOn(t, c, "4@99", "8@199")
	})
}

func TestTheWatermarkRestartsWhenABackfillGoesLive(t *testing.T) {
	for _, fromSavepoint := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := start(t, rollup)
			produceAt(c, allPartitions, 5)
			c.Deploy(bounded(c, 2, "t/entry"))
			settlesOn(t, c, "4@99")
			if live := rollupJob(c, 2, functions.Watermark{}); fromSavepoint {
				moved(t, c, live, "backfill")
			} else {
				c.Deploy(live)
			}
			produceAt(c, allPartitions, 105, 200)
			settlesOn(t, c, "4@99", "4@199")
		})
	}
}

func TestAPendingServiceCallHoldsTheWatermark(t *testing.T) {
	module := slices.Clone(rollup)
	module[0].Run = func(c *runtimetest.Call) error {
		if abi.PseudoHeader(c.Ext, abi.HeaderHandler) != nil {
			return rollup[0].Run(c)
		}
		c.Effect(abi.Op{Kind: abi.Request, Target: []byte("lookup"), Type: []byte("GET"), Key: []byte("/"), Topic: []byte("found")})
		return nil
	}
	synctest.Test(t, func(t *testing.T) {
		var repaired atomic.Bool
		c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
		c.Modules["v1"] = module
		c.Configure = func(config *taskmanager.Config) {
			config.CallService = func(context.Context, *router.ServiceRequest) (router.ServiceResponse, error) {
				if !repaired.Load() {
					return router.ServiceResponse{Status: 503}, nil
				}
				return router.ServiceResponse{Status: 200, Body: []byte("x")}, nil
			}
		}
		c.Start()
		c.Ready()
		job := rollupJob(c, 2, functions.Watermark{})
		job.Modules[0].Description.Functions[0].Handlers = []functions.HandlerSpec{{Name: "found", Access: abi.AccessInternal}}
		job.Services = []functions.Service{{
			ID: "lookup", URL: "http://lookup.invalid", Concurrency: 8, RetryOn: []int{503},
			Retry: functions.Retry{Attempts: 2, Backoff: time.Minute, MaxBackoff: time.Minute},
		}}
		c.Deploy(job)
		produceAt(c, allPartitions, 5, 100)
		settlesOn(t, c)
		scale(t, c, 3) // adopts the timer index
		settlesOn(t, c)
		c.Crash() // rebuilds it
		c.Start()
		settlesOn(t, c)
		repaired.Store(true)
		time.Sleep(time.Minute)
		settlesOn(t, c, "4@99")
	})
}

func TestAWebhookKeepsAJobRunningAfterItsBoundedInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		job := bounded(c, 2, "t/counter")
		job.Webhooks = []functions.Webhook{{ID: "hook", Target: typeNames(t, "t/counter")[0]}}
		c.Deploy(job)
		stateAfter(t, c, 10*time.Second, "job", jobmanager.Running)
		c.Deploy(sleepy(job))
		stateAfter(t, c, 10*time.Second, "job", jobmanager.Sleeping)
		increment(t, c, 1)
	})
}

func TestEventTimersSurviveCommandsToASleepingJob(t *testing.T) {
	for name, command := range map[string]func(*testing.T, *runtimetest.Cluster, *functions.Job) error{
		"savepoint": func(t *testing.T, c *runtimetest.Cluster, job *functions.Job) error {
			_, err := c.Jobs.CreateSavepoint(t.Context(), "job", "asleep")
			moved(t, c, job, "stopped")
			return err
		},
		"scale": func(t *testing.T, c *runtimetest.Cluster, _ *functions.Job) error {
			_, err := c.Jobs.Scale(t.Context(), "job", 1, jobmanager.DeployOptions{})
			return err
		},
		"pause": func(t *testing.T, c *runtimetest.Cluster, _ *functions.Job) error {
			_, err := c.Jobs.Pause(t.Context(), "job")
			if err == nil {
				_, err = c.Jobs.Resume(t.Context(), "job")
			}
			return err
		},
		"rollback": func(t *testing.T, c *runtimetest.Cluster, _ *functions.Job) error {
			c.Modules["v2"] = rollup
			c.Deploy(sleepy(c.Job("job", "v2", 2, "t/entry")))
			stateAfter(t, c, 10*time.Second, "job", jobmanager.Sleeping)
			_, err := c.Jobs.Rollback(t.Context(), "job")
			return err
		},
		"shadow": func(t *testing.T, c *runtimetest.Cluster, _ *functions.Job) error {
			c.Modules["v2"] = rollup
			_, err := c.Jobs.StartShadow(t.Context(), sleepy(c.Job("job", "v2", 2, "t/entry")))
			if time.Sleep(10 * time.Second); err == nil {
				_, err = c.Jobs.PromoteShadow(t.Context(), "job")
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, rollup)
				job := sleepy(rollupJob(c, 2, functions.Watermark{}))
				c.Deploy(job)
				produceAt(c, allPartitions, 5, 55)
				produceAt(c, "abc", 100)
				stateAfter(t, c, 10*time.Second, "job", jobmanager.Sleeping)
				if err := command(t, c, job); err != nil {
					t.Fatal(err)
				}
				stateAfter(t, c, 10*time.Second, "job", jobmanager.Sleeping)
				produceAt(c, "d", 100)
				settlesOn(t, c, "8@99")
			})
		})
	}
}

func TestAnAbandonedHeldRequestDoesNotKeepAJobAwake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, runtimetest.Module{{Type: "t/hold", Run: func(c *runtimetest.Call) error {
			c.Effect(abi.Op{Kind: abi.Hold, Topic: []byte("never")})
			return nil
		}}})
		c.Deploy(sleepy(c.Job("job", "v1", 1)))
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if a, err := c.Jobs.Call(ctx, &router.Call{Namespace: "default", Type: "t/hold", Key: []byte("k")}); err == nil {
			t.Fatalf("the request was not held: %+v", a)
		}
		stateAfter(t, c, 0, "job", jobmanager.Running)
		stateAfter(t, c, 3*time.Minute, "job", jobmanager.Sleeping)
	})
}
