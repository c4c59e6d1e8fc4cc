package integration_test

import (
	"sync/atomic"
	"testing"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// unassigned is an ingress whose topic has no partition yet, which it knows in some attempts.
type unassigned struct {
	router.Ingress
	knows bool
}

func (u unassigned) Positions() ([]router.Position, bool) { return nil, u.knows }

func TestAnIngressHasStartedThoughItsTopicWasNotThere(t *testing.T) {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"] = counter
	var started atomic.Bool
	c.Configure = func(config *taskmanager.Config) {
		config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
			started.Store(r.Started)
			in, err := c.Broker.Ingress(r)
			return unassigned{in, !r.Started}, err
		}
	}
	for _, before := range []bool{false, true, true} {
		c.Start()
		c.Ready()
		if !before {
			c.Deploy(c.Job("job", "v1", 1, "t/counter"))
		}
		running(t, c, "job")
		c.Call("t/counter", "ann", "1")
		if started.Load() != before {
			t.Errorf("the ingress has started: %v, want %v", started.Load(), before)
		}
		c.Crash()
	}
}
