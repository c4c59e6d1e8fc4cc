package integration_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func TestStricterPolicyStopsShadowComparisons(t *testing.T) {
	for _, module := range []string{"v1", "v2"} {
		synctest.Test(t, func(t *testing.T) {
			var strict atomic.Bool
			c, denied := shadowCluster(t, nil), errors.New("denied")
			c.Admit = func(next, _ *functions.Job) error {
				if strict.Load() && next.Modules[0].Digest == module {
					return denied
				}
				return nil
			}
			next := startEcho(c)
			time.Sleep(time.Second)
			startShadow(t, c, next)
			shadowAfterRound(t, c)
			strict.Store(true)
			if view := shadowAfterRound(t, c); view.State != jobmanager.ShadowFailed || view.Detail != "denied" {
				t.Errorf("with %s denied, the shadow is %s: %s", module, view.State, view.Detail)
			}
		})
	}
}

// restrictable starts a cluster whose policy denies the job named "job" while strict is true.
func restrictable(t *testing.T) (c *runtimetest.Cluster, strict *atomic.Bool) {
	c, strict = runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead")), new(atomic.Bool)
	c.Modules["v1"] = counter
	c.Admit = func(next, _ *functions.Job) error {
		if strict.Load() && next.Name == "job" {
			return errors.New("denied")
		}
		return nil
	}
	c.Start()
	c.Ready()
	return c, strict
}

func TestStricterPolicyAppliesWhenAJobWakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, strict := restrictable(t)
		c.Deploy(sleepy(c.Job("job", "v1", 2, "t/counter")))
		increment(t, c, 1)
		stateAfter(t, c, 10*time.Second, "job", jobmanager.Sleeping)
		strict.Store(true)
		if _, err := c.Jobs.Scale(t.Context(), "job", 1, jobmanager.DeployOptions{}); err == nil {
			t.Error("scaling woke the job")
		}
		if a, err := c.Jobs.Call(t.Context(), &router.Call{Namespace: "default", Type: "t/counter", Key: []byte("ann"), Body: []byte("1")}); a.Problem == nil {
			t.Errorf("a call got %+v, %v", a, err)
		}
		stateAfter(t, c, time.Second, "job", jobmanager.Failed)
		c.Broker.Produce("in", "ann", []byte("1"))
		c.Crash()
		c.Start()
		if view := stateAfter(t, c, time.Minute, "job", jobmanager.Failed); view.Error != "denied" || c.Broker.Count("out") != 1 {
			t.Errorf("error %q, %d output records", view.Error, c.Broker.Count("out"))
		}
		strict.Store(false)
		if _, err := c.Jobs.Restart(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		stateAfter(t, c, time.Second, "job", jobmanager.Running)
		increment(t, c, 3)
	})
}
