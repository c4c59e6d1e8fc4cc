package integration_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// closedModule has its instances call closed when they are given back.
type closedModule struct {
	runtimetest.Module
	closed func()
}

type closedInvoker struct {
	taskmanager.Invoker
	closed func()
}

func (m closedModule) NewInvoker(log func(int, []byte)) (taskmanager.Invoker, error) {
	invoker, err := m.Module.NewInvoker(log)
	return closedInvoker{invoker, m.closed}, err
}

func (i closedInvoker) Close() { i.Invoker.Close(); i.closed() }

func TestABarrierMayOvertakeTheModulesThatItSwitchesTo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var held atomic.Bool
		goOn := make(chan struct{})
		c := wired(t, counter, func(config *taskmanager.Config) {
			config.Modules = func(context.Context, *functions.Module) (taskmanager.Module, error) {
				return closedModule{counter, func() {
					if !held.Swap(true) {
						<-goOn
					}
				}}, nil
			}
		})
		c.Modules["v2"] = counter
		c.Deploy(c.Job("job", "v1", 2))
		time.Sleep(time.Minute) // the tasks rest, and one of them is held up behind the look at its orders
		deployed := make(chan error, 1)
		go func() {
			view, err := c.Jobs.Deploy(limited(t), c.Job("job", "v2", 2), jobmanager.DeployOptions{})
			if view.Restarted {
				t.Error("the attempt has failed")
			}
			deployed <- err
		}()
		synctest.Wait()
		close(goOn)
		if err := <-deployed; err != nil {
			t.Error(err)
		}
	})
}

// late is a network on which a TaskManager gets no message of a kind, nor what comes behind it but calls, while holds is set.
type late struct {
	mu    sync.Mutex
	holds func(wire.Message) bool
	held  []func()
}

func (l *late) carry(_, to string, m wire.Message, deliver func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, call := m.(*wire.Call)
	if l.holds != nil && to == "taskmanager-1" && !call && (l.holds(m) || len(l.held) > 0) {
		l.held = append(l.held, deliver)
		return
	}
	deliver()
}

func (l *late) set(holds func(wire.Message) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holds = holds
	for _, deliver := range l.held {
		deliver()
	}
	l.held = nil
}

func commits(m wire.Message) bool {
	_, is := m.(*wire.Complete)
	return is
}

func switches(m wire.Message) bool {
	trigger, is := m.(*wire.Trigger)
	return is && trigger.Switch != 0
}

// startLate is a cluster with such a network, and with a job whose version "more" has another function than "v1", t/added.
func startLate(t *testing.T, versions ...string) (*runtimetest.Cluster, *late) {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"] = counter
	c.Modules["more"] = append(runtimetest.Module{{Type: "t/added", States: []string{"n"}, Run: counter[0].Run}}, counter...)
	network, l := runtime.Local(), &late{}
	network.Carry, c.Join = l.carry, network.Join
	c.Start()
	c.Ready()
	for _, version := range versions {
		c.Deploy(c.Job("job", version, 1))
		synctest.Wait()
	}
	return c, l
}

func TestAFunctionCanBeCalledAsSoonAsItIsDeployed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, network := startLate(t, "v1")
		network.set(commits)
		c.Deploy(c.Job("job", "more", 1))
		called := make(chan router.Answer, 1)
		go func() { called <- c.Call("t/added", "ann", "1") }()
		synctest.Wait()
		network.set(nil)
		if got := <-called; got.Status != 200 || string(got.Body) != "1" {
			t.Errorf("%+v", got)
		}
	})
}

func TestAFunctionThatComesBackIsNotCalledBeforeItsVersionTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, network := startLate(t, "more", "v1")
		network.set(switches)
		deployed, called := make(chan error, 1), make(chan router.Answer, 1)
		go func() {
			_, err := c.Jobs.Deploy(t.Context(), c.Job("job", "more", 1), jobmanager.DeployOptions{})
			deployed <- err
		}()
		call := func() {
			answer, _ := c.Jobs.Call(t.Context(), &router.Call{Namespace: "default", Type: "t/added", Key: []byte("ann"), Body: []byte("1")})
			called <- answer
		}
		synctest.Wait()
		go call()
		synctest.Wait()
		network.set(nil)
		explained(t, (<-called).Problem, "job-not-running")
		if err := <-deployed; err != nil {
			t.Fatal(err)
		}
		if call(); string((<-called).Body) != "1" {
			t.Error("it cannot be called")
		}
	})
}

func TestAFunctionIsUnknownOnceAVersionWithoutItIsCommitted(t *testing.T) {
	for name, attempt := range map[string]int{"at a barrier": 1, "after a restart": 2} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, network := startLate(t, "more")
				network.set(func(m wire.Message) bool { return commits(m) && m.(*wire.Complete).Attempt.Attempt == uint64(attempt) })
				c.Deploy(c.Job("job", "v1", attempt)) // another parallelism needs a restart
				explained(t, c.Call("t/added", "ann", "1").Problem, "job-not-running")
				network.set(nil)
				synctest.Wait()
				explained(t, c.Call("t/added", "ann", "1").Problem, "function-not-running")
			})
		})
	}
}

// countedModule counts how many are loaded.
type countedModule struct {
	taskmanager.Module
	loaded *atomic.Int64
}

func (m countedModule) Close() { m.Module.Close(); m.loaded.Add(-1) }

func TestModulesThatWereReplacedAreGivenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var loaded atomic.Int64
		c := wired(t, counter, func(config *taskmanager.Config) {
			config.Modules = func(context.Context, *functions.Module) (taskmanager.Module, error) {
				loaded.Add(1)
				return countedModule{counter, &loaded}, nil
			}
		})
		for _, version := range []string{"v1", "v2", "v3", "v4"} {
			c.Modules[version] = counter
			c.Deploy(c.Job("job", version, 2))
			c.Call("t/counter", "ann", "1")
		}
		time.Sleep(quiet)
		if n := loaded.Load(); n != 1 {
			t.Errorf("%d modules are loaded, want 1", n)
		}
	})
}
