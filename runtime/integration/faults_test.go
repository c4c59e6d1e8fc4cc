package integration_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
)

// wired starts a cluster whose adapters a test has changed.
func wired(t *testing.T, module runtimetest.Module, configure func(*taskmanager.Config)) *runtimetest.Cluster {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"] = module
	network := runtime.Local()
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	tasks := taskmanager.Config{
		Storage: c.Storage, Log: log, Ingress: c.Broker.Ingress, Egress: c.Broker.Egress,
		State: func(_ context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			return memory.New(memory.Config{From: r.From, To: r.To}), nil
		},
		Modules: func(_ context.Context, m *functions.Module) (taskmanager.Module, error) {
			return c.Modules[m.Digest], nil
		},
	}
	configure(&tasks)
	c.Tasks = taskmanager.New(network.Join("taskmanager-1"), tasks)
	resources := resourcemanager.New(network.Join(runtime.ResourceManager), resourcemanager.Config{Fixed: true, Log: log})
	c.Jobs = jobmanager.New(network.Join(runtime.JobManager), jobmanager.Config{
		Storage: c.Storage, Cores: 2, Dispatch: c.Tasks.Dispatch, Log: log, Inline: -1,
		Check: func(context.Context, *functions.Job) ([]string, error) { return nil, nil },
	})
	ctx, kill := context.WithCancel(context.Background())
	var done sync.WaitGroup
	for _, run := range []func(context.Context) error{c.Tasks.Run, resources.Run, c.Jobs.Run} {
		done.Go(func() {
			if err := run(ctx); err != nil {
				t.Errorf("role ended: %v", err)
			}
		})
	}
	t.Cleanup(func() { kill(); done.Wait() })
	c.Ready()
	return c
}

// limited ends a wait that hangs.
func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// closer is to be called once the cluster runs that waits for held: so a test that fails closes it before it ends the cluster.
func closer(t *testing.T, held chan struct{}) (release func()) {
	release = sync.OnceFunc(func() { close(held) })
	t.Cleanup(release)
	return release
}

// faultyEgress does what a test says in place of what its Egress does.
type faultyEgress struct {
	router.Egress
	run  func(context.Context) error
	lane func(router.Lane) router.Lane
	send func(batch []byte, done func(error))
}

func (e *faultyEgress) Run(ctx context.Context) error {
	if e.run != nil {
		return e.run(ctx)
	}
	return e.Egress.Run(ctx)
}

func (e *faultyEgress) Lane(id string) (router.Lane, error) {
	l, err := e.Egress.Lane(id)
	if err == nil && e.lane != nil {
		l = e.lane(l)
	}
	return l, err
}

func (e *faultyEgress) Send(batch []byte, done func(error)) {
	if e.send != nil {
		e.send(batch, done)
		return
	}
	e.Egress.Send(batch, done)
}

// stuckLane waits for a broker that does not come.
type stuckLane struct{ router.Lane }

func (l stuckLane) Recover(ctx context.Context, _ bool, _ uint64, _ []byte, _ []router.Pending) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestAnEgressThatFailsWhileLanesRecoverEndsTheAttempt(t *testing.T) {
	synctest.Test(t, failsWhileLanesRecover)
}

func failsWhileLanesRecover(t *testing.T) {
	c := wired(t, counter, func(config *taskmanager.Config) {
		open := config.Egress
		config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
			e, err := open(r)
			return &faultyEgress{Egress: e, lane: func(l router.Lane) router.Lane { return stuckLane{l} },
				run: func(context.Context) error { return errors.New("egress broke") }}, err
		}
	})
	_, err := c.Jobs.Deploy(limited(t), c.Job("job", "v1", 2), jobmanager.DeployOptions{})
	if err == nil || !strings.Contains(err.Error(), "egress broke") {
		t.Fatalf("%v", err)
	}
}

// lateIngress finds its starts when a test says, as with a broker that answers late.
type lateIngress struct {
	router.Ingress
	mu     sync.Mutex
	at     []router.Position
	known  bool
	signal chan struct{}
}

func (i *lateIngress) Positions() ([]router.Position, bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !i.known {
		return nil, false
	}
	return i.at, true
}

func (i *lateIngress) Ready() <-chan struct{} { return i.signal }

func TestStartsThatAreResolvedLateAreInACheckpoint(t *testing.T) {
	late := make(chan *lateIngress, 1)
	c := wired(t, counter, func(config *taskmanager.Config) {
		open := config.Ingress
		config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
			in, err := open(r)
			l := &lateIngress{Ingress: in, signal: make(chan struct{}, 1)}
			l.at, _ = in.Positions()
			late <- l
			return l, err
		}
	})
	c.Deploy(c.Job("job", "v1", 1, "t/counter"))
	before, err := c.Jobs.Job(t.Context(), "job")
	if err != nil {
		t.Fatal(err)
	}
	l := <-late
	l.mu.Lock()
	l.known = true
	l.mu.Unlock()
	l.signal <- struct{}{}
	ctx := limited(t)
	for ctx.Err() == nil {
		if view, _ := c.Jobs.Job(ctx, "job"); view.Checkpoint > before.Checkpoint {
			return
		}
	}
	t.Fatal("the resolved starts are in no checkpoint")
}

type smallTopics struct{ router.Egress }

func (e *smallTopics) Check(r *router.EgressRecord) error {
	if r.Size() > 1000 {
		return fmt.Errorf("%w: %d bytes", router.ErrTooLarge, r.Size())
	}
	return e.Egress.Check(r)
}

// countedState counts the deltas that are sealed and not released.
type countedState struct {
	statestore.Backend
	held *atomic.Int64
}

func (s countedState) Seal() statestore.Sealed {
	sealed := s.Backend.Seal()
	s.held.Add(1)
	release := sealed.Release
	sealed.Release = func() { s.held.Add(-1); release() }
	return sealed
}

func TestAnAttemptThatEndsReleasesWhatItSealed(t *testing.T) {
	var held atomic.Int64
	t.Cleanup(func() { // when the TaskManager has ended, which keeps state for a next attempt
		if n := held.Load(); n != 0 {
			t.Errorf("%d sealed deltas are never released", n)
		}
	})
	c := wired(t, counter, func(config *taskmanager.Config) {
		open := config.State
		config.State = func(ctx context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			state, err := open(ctx, r)
			return countedState{state, &held}, err
		}
	})
	c.Deploy(c.Job("job", "v1", 2))
	c.Call("t/counter", "ann", "1")
	ctx, cancel := context.WithCancelCause(limited(t))
	defer cancel(nil)
	c.Fault(func(step, name string) error {
		if step == "write" && strings.Contains(name, "/data/") && held.Load() > 0 {
			cancel(syscall.ENOSPC)
			return syscall.ENOSPC
		}
		return nil
	})
	answer, err := c.Tasks.Dispatch(ctx, &router.Call{Namespace: "default", Type: "t/counter", Key: []byte("ann"), Body: []byte("1")})
	if !errors.Is(context.Cause(ctx), syscall.ENOSPC) {
		t.Fatalf("no write of a sealed delta failed; the call returned %+v, %v", answer, err)
	}
	if view, err := c.Jobs.Cancel(limited(t), "job"); err != nil || view.State != jobmanager.Canceled {
		t.Fatalf("%+v %v", view, err)
	}
}

// failing has a step fail the first times that it is done with a file whose name has part in it, and counts how often it was.
func failing(c *runtimetest.Cluster, step, part string, times int64, err error) *atomic.Int64 {
	var done atomic.Int64
	c.Fault(func(at, name string) error {
		if at == step && strings.Contains(name, part) && done.Add(1) <= times {
			return err
		}
		return nil
	})
	return &done
}
