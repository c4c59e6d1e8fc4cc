package integration_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// toldLane tells when it is recovered.
type toldLane struct {
	router.Lane
	recovers func()
}

func (l toldLane) Recover(ctx context.Context, known bool, last uint64, cookie []byte, pending []router.Pending) error {
	l.recovers()
	return l.Lane.Recover(ctx, known, last, cookie, pending)
}

// tellingEgress names each lane that is recovered.
type tellingEgress struct {
	router.Egress
	recovers func(lane string)
}

func (e tellingEgress) Lane(id string) (router.Lane, error) {
	l, err := e.Egress.Lane(id)
	return toldLane{l, func() { e.recovers(id) }}, err
}

// TestAScaleAsksNoBrokerWhileNothingRuns calls the job whenever a lane is recovered once it runs: an answer comes from tasks that run.
func TestAScaleAsksNoBrokerWhileNothingRuns(t *testing.T) {
	var mu sync.Mutex
	var recovered []string // last part of each id, which is the task's number
	var asked func()
	c := wired(t, counter, func(config *taskmanager.Config) {
		open := config.Egress
		config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
			e, err := open(r)
			return tellingEgress{e, func(lane string) {
				mu.Lock()
				recovered = append(recovered, lane[strings.LastIndexByte(lane, '-')+1:])
				ask := asked
				mu.Unlock()
				if ask != nil {
					ask()
				}
			}}, err
		}
	})
	want := func(what string, lanes ...string) {
		t.Helper()
		mu.Lock()
		defer mu.Unlock()
		slices.Sort(recovered)
		if !slices.Equal(recovered, lanes) {
			t.Errorf("%s: lanes of tasks %v were recovered, want %v", what, recovered, lanes)
		}
		recovered = nil
	}
	c.Deploy(c.Job("job", "v1", 2))
	want("deployed", "0", "1")
	ctx := limited(t)
	asked = func() {
		answer, err := c.Tasks.Dispatch(ctx, &router.Call{Namespace: "default", Type: "t/counter", Key: []byte("ann"), Body: []byte("1")})
		if err != nil || answer.Status != 200 {
			t.Errorf("a lane is recovered while nothing runs: %+v %v", answer, err)
		}
	}
	scale(t, c, 4)
	want("two more tasks", "2", "3")
	scale(t, c, 2)
	want("two tasks less")
	callAll(t, c, 1)
}

// dyingIngress ends its attempt while its task seals the first epoch.
type dyingIngress struct {
	router.Ingress
	sealing, over chan struct{}
}

func (i *dyingIngress) Run(ctx context.Context) error {
	context.AfterFunc(ctx, func() { close(i.over) })
	select {
	case <-i.sealing:
		return errors.New("as told")
	case <-ctx.Done():
		return nil
	}
}

func (i *dyingIngress) Positions() ([]router.Position, bool) {
	select {
	case i.sealing <- struct{}{}:
	case <-i.over:
	}
	<-i.over
	return i.Ingress.Positions()
}

// No manifest names the lanes of the new tasks, and one that has died may have left a transaction open.
func TestTheLanesOfAScaleThatIsTakenBackAreFenced(t *testing.T) {
	var mu sync.Mutex
	var failed bool
	var recovered []string // since then: last part of each id, which is the task's number
	var c *runtimetest.Cluster
	c = wired(t, counter, func(config *taskmanager.Config) {
		open := config.Egress
		config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
			e, err := open(r)
			mu.Lock()
			defer mu.Unlock()
			behind := failed
			return tellingEgress{e, func(lane string) {
				mu.Lock()
				defer mu.Unlock()
				if behind {
					recovered = append(recovered, lane[strings.LastIndexByte(lane, '-')+1:])
				}
			}}, err
		}
		config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
			if r.Tasks != 4 {
				return c.Broker.Ingress(r)
			}
			mu.Lock()
			defer mu.Unlock()
			failed = true
			in, err := c.Broker.Ingress(r)
			return &dyingIngress{Ingress: in, sealing: make(chan struct{}), over: make(chan struct{})}, err
		}
	})
	want := func(what string, lanes ...string) {
		t.Helper()
		running(t, c, "job")
		mu.Lock()
		defer mu.Unlock()
		slices.Sort(recovered)
		if !slices.Equal(recovered, lanes) {
			t.Errorf("%s: lanes of tasks %v were recovered, want %v", what, recovered, lanes)
		}
		recovered = nil
	}
	c.Deploy(c.Job("job", "v1", 2, "t/counter"))
	_, err := c.Jobs.Deploy(t.Context(), c.Job("job", "v1", 4, "t/counter"), jobmanager.DeployOptions{})
	refused(t, err, "version-does-not-run")
	want("taken back", "0", "1", "2", "3")
	scale(t, c, 1)
	want("one task less")
}
