package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// platform is a resourcemanager.Lister that only records orders. A test starts the TaskManagers.
type platform struct {
	mu        sync.Mutex
	refusal   error
	started   []string
	instances []resourcemanager.Instance
}

func (p *platform) Start(_ context.Context, name string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.started, name) {
		p.started = append(p.started, name)
	}
	p.instances = slices.DeleteFunc(p.instances, func(i resourcemanager.Instance) bool { return i.Name == name })
	return p.refusal
}

func (p *platform) Stop(context.Context, string) error { return nil }

func (p *platform) List(context.Context) ([]resourcemanager.Instance, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.instances), nil
}

func (p *platform) lists(instances ...resourcemanager.Instance) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.instances = instances
}

// evictable is a cluster in a synctest bubble whose job fills two TaskManagers of one slot each.
type evictable struct {
	*runtimetest.Cluster
	*platform
	t *testing.T
}

func startEvictable(t *testing.T, most int, configure func(*evictable, *functions.Job)) *evictable {
	e := &evictable{Cluster: runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead")), platform: &platform{}, t: t}
	e.Modules["v1"], e.Processes, e.Piped = locker, 2, true
	e.Fleet = resourcemanager.Fleet{Driver: e.platform, Name: "taskmanager", Max: most, Slots: 1, Idle: time.Hour}
	e.Configure = func(config *taskmanager.Config) { config.Slots, config.DrainTimeout = 1, 40*time.Second }
	job := e.Job("job", "v1", 2)
	if configure != nil {
		configure(e, job)
	}
	e.Cluster.Start()
	e.Ready()
	follow(t, e.Cluster)
	e.Deploy(job)
	e.Call("t/locker", "k", "kept")
	time.Sleep(10 * time.Second)
	return e
}

// terminate sends SIGTERM. The result receives the time until the process has exited.
func (e *evictable) terminate(taskManager int) <-chan time.Duration {
	exited, began := make(chan time.Duration, 1), time.Now()
	go func() {
		e.Drain(taskManager)
		exited <- time.Since(began)
	}()
	return exited
}

func (e *evictable) wantStarted(names ...string) {
	e.t.Helper()
	e.mu.Lock()
	defer e.mu.Unlock()
	if got := slices.Sorted(slices.Values(e.started)); !slices.Equal(got, names) {
		e.t.Fatalf("the driver has started %v, want %v", got, names)
	}
}

// wantServing checks that the job runs in an attempt, and has its state.
func (e *evictable) wantServing(number uint64) {
	e.t.Helper()
	view, err := e.Jobs.Job(e.t.Context(), "job")
	if err != nil || view.State != "running" || view.Attempt != number {
		e.t.Fatalf("the job is %s in attempt %d, want running in %d; error %v", view.State, view.Attempt, number, err)
	}
	if got := string(e.Call("t/locker", "k", "?").Body); got != "kept" {
		e.t.Fatalf("the state is %q", got)
	}
}

// events returns the details of the job's events of a kind.
func (e *evictable) events(kind string) (details []string) {
	e.t.Helper()
	events, err := e.Jobs.Events(e.t.Context(), "job", 0, false)
	if err != nil {
		e.t.Fatal(err)
	}
	for _, event := range events {
		if event.Kind == kind {
			details = append(details, event.Detail)
		}
	}
	return details
}

// wantWarmMove checks that the job has moved once, after a warm-up and without waiting for slots.
func (e *evictable) wantWarmMove() {
	e.t.Helper()
	e.wantServing(2)
	if warming, other := e.events("warming"), append(e.events("waiting"), e.events("failed")...); len(warming) != 1 || len(other) > 0 {
		e.t.Errorf("warm-ups: %q; waits and failures: %q", warming, other)
	}
}

func TestATerminatedTaskManagerServesUntilItsReplacementIsWarm(t *testing.T) {
	for _, apart := range []bool{false, true} {
		t.Run(fmt.Sprint("standalone ResourceManager=", apart), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := startEvictable(t, 3, func(e *evictable, _ *functions.Job) { e.Apart = apart })
				exited := e.terminate(1)
				time.Sleep(20 * time.Second)
				e.wantStarted("taskmanager-3")
				e.wantServing(1)
				e.Add()
				if took := <-exited; took > 25*time.Second {
					t.Errorf("it has exited after %v", took)
				}
				e.wantWarmMove()
				e.wantStarted("taskmanager-3")
			})
		})
	}
}

func TestTerminatingPodsAreAllReplacedAtTheMaximum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := startEvictable(t, 2, nil)
		e.lists(resourcemanager.Instance{Name: "taskmanager-1", Terminating: true}, resourcemanager.Instance{Name: "taskmanager-2", Terminating: true})
		time.Sleep(3 * time.Second) // the chart's preStop hook
		first, second := e.terminate(0), e.terminate(1)
		time.Sleep(5 * time.Second)
		e.wantStarted("taskmanager-3", "taskmanager-4")
		e.Add()
		time.Sleep(5 * time.Second)
		e.wantServing(1) // one replacement is too small
		e.Add()
		<-first
		<-second
		e.Tasks = e.Others[1]
		e.wantWarmMove()
	})
}

func TestANewLeaderContinuesTheWaitForAReplacement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := startEvictable(t, 3, nil)
		exited := e.terminate(1)
		time.Sleep(2 * time.Second)
		e.EndJobManager()
		time.Sleep(3 * time.Second)
		e.Lead()
		time.Sleep(10 * time.Second)
		e.wantStarted("taskmanager-3")
		e.wantServing(1)
		e.Add()
		<-exited
		e.wantWarmMove()
	})
}

func TestAStandbyTakesOverFromATerminatedTaskManagerAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := startEvictable(t, 3, func(_ *evictable, job *functions.Job) { job.Parallelism, job.Standby = 1, 1 })
		if took := <-e.terminate(0); took > 5*time.Second {
			t.Errorf("it has exited after %v", took)
		}
		e.Tasks = e.Others[0]
		e.wantServing(2)
		e.wantStarted("taskmanager-3") // for the next standby
	})
}

func TestATerminatedTaskManagerWaitsOnlyWhileAReplacementMayCome(t *testing.T) {
	for _, test := range []struct {
		name      string
		most      int
		configure func(*evictable, *functions.Job)
		waits     time.Duration
	}{
		{"no driver", 0, func(e *evictable, _ *functions.Job) { e.Fleet.Driver = nil }, 0},
		{"at the maximum", 2, nil, 0},
		{"over quota", 3, func(e *evictable, _ *functions.Job) { e.refusal = errors.New("exceeded quota") }, 0},
		{"never registers", 3, nil, 30 * time.Second},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := startEvictable(t, test.most, test.configure)
				if took := <-e.terminate(1); took < test.waits || took > test.waits+4*time.Second {
					t.Errorf("it has exited after %v, want %v and a few heartbeats", took, test.waits)
				}
				if moves, failures := e.events("moving"), e.events("failed"); len(moves) != 1 || len(failures) > 0 {
					t.Errorf("moves: %q; failures: %q", moves, failures)
				}
			})
		})
	}
}

func TestAnEventGivesThePlatformsReasonForAnEviction(t *testing.T) {
	const reason = "Evicted: the volume exceeds its limit"
	for name, evict := range map[string]func(*evictable){
		"drained": func(e *evictable) {
			e.lists(resourcemanager.Instance{Name: "taskmanager-2", Terminating: true, Eviction: reason})
			<-e.terminate(1)
		},
		"killed, and replaced before the next listing": func(e *evictable) {
			time.Sleep(time.Minute + 100*time.Millisecond) // a younger one is replaced only after a backoff
			e.lists(resourcemanager.Instance{Name: "taskmanager-2", Exited: true, Eviction: reason})
			e.End(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := startEvictable(t, 2, func(e *evictable, _ *functions.Job) { e.Fleet.Min = 2 })
				evict(e)
				time.Sleep(20 * time.Second)
				if got := e.events("evicted"); !slices.Equal(got, []string{"taskmanager taskmanager-2 was evicted: " + reason}) {
					t.Errorf("events: %q", got)
				}
			})
		})
	}
}

func TestAJobHasAWarningWhileNoTaskManagerHasItsSpreadLabel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := startEvictable(t, 3, func(_ *evictable, job *functions.Job) { job.Placement.SpreadOver = "zone" })
		warned := func() bool {
			view, err := e.Jobs.Job(t.Context(), "job")
			if err != nil {
				t.Fatal(err)
			}
			return view.Attention != nil && strings.Contains(fmt.Sprint(*view.Attention), `no TaskManager has the label "zone"`)
		}
		if !warned() {
			t.Error("no warning")
		}
		e.EndJobManager()
		e.Lead()
		if time.Sleep(10 * time.Second); !warned() {
			t.Error("no warning after a failover")
		}
		e.ConfigureEach = func(_ int, config *taskmanager.Config) { config.Labels = functions.Labels{"zone": "a"} }
		e.Add()
		if time.Sleep(3 * time.Second); warned() {
			t.Error("the warning remains although a TaskManager has the label")
		}
	})
}
