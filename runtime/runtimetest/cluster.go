package runtimetest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/memory"
)

// Cluster is the three roles in one process. Broker, Storage and Modules outlive a Crash. Meter and Tracing may be set before Start.
type Cluster struct {
	Broker  *Broker
	Storage *checkpoint.MemoryStorage
	Modules map[string]Module // by digest
	Backend string            // that a Job names for its state; Configure has to bring one that is not memory
	// Configure, when it is set before Start, changes what the TaskManager is made of.
	Configure func(*taskmanager.Config)
	// ConfigureJobs does the same for the JobManager.
	ConfigureJobs func(*jobmanager.Config)
	// ConfigureEach then changes one TaskManager of several, numbered from 0.
	ConfigureEach func(int, *taskmanager.Config)
	// Join, when it is set before Start, makes the roles' endpoints; nil joins a network in memory of their own.
	Join func(name string) *wire.Endpoint
	// Processes, when it is above 1, is how many TaskManagers there are, each with a connection of its own to the others.
	Processes int
	// Piped has those connections in memory, so that the clock of testing/synctest goes on.
	Piped bool
	// Apart, when it is set before Start, has the ResourceManager in a process of its own, which StartResources and EndResources start and end.
	Apart     bool
	Inline    int                   // jobmanager.Config's
	Reconcile time.Duration         // likewise
	Settle    time.Duration         // resourcemanager.Config's
	Fleet     resourcemanager.Fleet // likewise, with several Processes
	Sample    bool                  // jobmanager.Config's
	// Check, when it is set before Start, is called where a deployment looks at what is outside of Weir.
	Check func(*functions.Job)
	// Admit and Forget are jobmanager.Config's. Reach is not used.
	Admit  func(next, current *functions.Job) error
	Reach  func(context.Context, functions.Cluster) error
	Forget func(ctx context.Context, job string) error
	Redis  jobmanager.Redis // jobmanager.Config's
	// Superseded, when it is set, answers for the JobManager of a leadership whether another one leads. Else each one knows when it asks.
	Superseded func(leadership uint64) bool
	Meter      metric.Meter
	Tracing    *telemetry.Tracing
	Log        io.Writer           // takes warnings; nil is the test's output
	Letters    []jobmanager.Letter // what dead-letter topics hold

	Jobs   *jobmanager.Manager
	Tasks  *taskmanager.Manager   // the first
	Others []*taskmanager.Manager // with several Processes

	t       testing.TB
	crashed atomic.Bool
	pipes   sync.Map // listeners by address, when Piped
	fault   atomic.Pointer[func(step, name string) error]
	kill    context.CancelFunc
	ends    []context.CancelFunc // of TaskManagers
	lead    func()
	add     func()        // one more TaskManager
	number  atomic.Uint64 // of the leadership
	endJobs [2]func()     // of JobManagers: those of each number, in turn
	jobsAt  [2]atomic.Pointer[string]

	resourcesAt    atomic.Pointer[string]
	StartResources func()
	EndResources   func()
	done           sync.WaitGroup
}

// New makes a cluster that does not run yet.
func New(t testing.TB, broker *Broker) *Cluster {
	c := &Cluster{Broker: broker, Modules: map[string]Module{}, t: t}
	c.Storage = &checkpoint.MemoryStorage{Fail: func(step, name string) error {
		if c.crashed.Load() {
			return errors.New("crashed")
		}
		if fault := c.fault.Load(); fault != nil {
			return (*fault)(step, name)
		}
		return nil
	}}
	return c
}

// Start runs the roles; they end with the test.
func (c *Cluster) Start() {
	var out io.Writer = c.t.Output()
	if c.Log != nil {
		out = c.Log
	}
	log := slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelWarn}))
	tasks := taskmanager.Config{
		Storage: c.Storage, Log: log, Ingress: c.Broker.Ingress, Egress: c.Broker.Egress, Meter: c.Meter, Tracing: c.Tracing,
		State: func(_ context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			return memory.New(memory.Config{From: r.From, To: r.To, Undo: r.Undo}), nil
		},
		Modules: func(_ context.Context, m *functions.Module) (taskmanager.Module, error) {
			module, ok := c.Modules[m.Digest]
			if !ok {
				return nil, fmt.Errorf("no module %s", m.Digest)
			}
			return module, nil
		},
	}
	if c.Configure != nil {
		c.Configure(&tasks)
	}
	jobs := jobmanager.Config{
		Storage: c.Storage, Cores: 2, Log: log, Inline: c.Inline, Forget: c.Forget, Reconcile: c.Reconcile, Meter: c.Meter, Tracing: c.Tracing,
		Sample: c.Sample, Admit: c.Admit, Redis: c.Redis, Logs: c.Broker.logs,
		AwaitInput: func(ctx context.Context, _ *functions.Job, in *functions.Ingress, positions []router.Position) error {
			source, err := c.Broker.Ingress(&taskmanager.IngressRequest{Spec: in, Tasks: 1, Positions: positions})
			if err != nil {
				return err
			}
			return router.AwaitRecord(ctx, source)
		},
		Check: func(_ context.Context, job *functions.Job) ([]string, error) {
			if c.Check != nil {
				c.Check(job)
			}
			return nil, nil
		},
		Letters: c.letters,
	}
	if c.ConfigureJobs != nil {
		c.ConfigureJobs(&jobs)
	}
	ctx, kill := context.WithCancel(context.Background())
	c.kill = kill
	if c.Processes > 1 {
		c.startProcesses(ctx, jobs, tasks, log)
		return
	}
	join := c.Join
	if join == nil {
		join = runtime.Local().Join
	}
	c.Tasks = taskmanager.New(join("taskmanager-1"), tasks)
	resources := resourcemanager.New(join(runtime.ResourceManager), resourcemanager.Config{Fixed: true, Log: log})
	jobs.Dispatch = c.Tasks.Dispatch
	c.Jobs = jobmanager.New(join(runtime.JobManager), jobs)
	c.done.Go(func() { c.report(c.Tasks.Run(ctx)) })
	c.done.Go(func() { c.report(resources.Run(ctx)) })
	c.done.Go(func() { c.report(c.Jobs.Run(ctx)) })
	c.t.Cleanup(c.Crash)
}

func (c *Cluster) letters(_ context.Context, _ *functions.Job, which jobmanager.Selection) ([]jobmanager.Letter, error) {
	letters := slices.Clone(c.Letters)
	for i := range letters {
		if which.Bare {
			letters[i].Value = nil
		}
	}
	return slices.DeleteFunc(letters, func(l jobmanager.Letter) bool {
		return len(which.IDs) > 0 && !slices.Contains(which.IDs, l.ID) || l.Job != "" && which.Keep != nil && !which.Keep(&l)
	}), nil
}

func (c *Cluster) report(err error) {
	if err != nil {
		c.t.Errorf("role ended: %v", err)
	}
}

// Stop ends the roles as SIGTERM does: behind a final checkpoint.
func (c *Cluster) Stop() {
	c.report(c.Jobs.Drain(c.t.Context()))
	c.kill()
	c.done.Wait()
}

// Fault makes storage operations fail as it says, until it is called with nil. step is one of MemoryStorage's.
func (c *Cluster) Fault(fault func(step, name string) error) {
	if fault == nil {
		c.fault.Store(nil)
		return
	}
	c.fault.Store(&fault)
}

// Crash ends the roles at once, and everything in the storage that was not durable.
func (c *Cluster) Crash() {
	c.crashed.Store(true)
	c.kill()
	c.done.Wait()
	c.Storage.Crash()
	c.crashed.Store(false)
}

// Job is a job of one module that reads topic "in" and may write topics "out" and "dead".
func (c *Cluster) Job(name, digest string, parallelism int, targets ...string) *functions.Job {
	cluster := functions.Cluster{Address: "memory"}
	job := &functions.Job{
		Name: name, Namespace: "default", Parallelism: parallelism, KeyGroups: 16, Delivery: functions.ExactlyOnce,
		Checkpoints: functions.Checkpoints{Retain: 3},
		State:       functions.State{Backend: c.Backend},
		Restart:     functions.Restart{Strategy: "fixed-delay", Delay: 1},
		Modules: []functions.Module{{
			File: digest, Digest: digest, Description: c.Modules[digest].Description(), DeadLetter: "dead", Retry: functions.Retry{Attempts: 1},
		}},
		Egresses: []functions.Egress{{ID: "out", Cluster: cluster, Delivery: functions.ExactlyOnce, Topic: "out", Topics: []string{"out"}}},
	}
	if len(targets) == 0 {
		return job
	}
	topic := functions.IngressTopic{Topic: "in"}
	for _, t := range targets {
		target, err := functions.ParseTypeName(t)
		if err != nil {
			c.t.Fatal(err)
		}
		topic.Targets = append(topic.Targets, target)
	}
	job.Ingresses = []functions.Ingress{{
		ID: "in", Cluster: cluster, Topics: []functions.IngressTopic{topic},
		Invalid: functions.Invalid{NoKey: functions.InvalidDeadLetter, Tombstone: functions.InvalidDeadLetter, Oversize: functions.InvalidDeadLetter, DeadLetter: "dead"},
	}}
	return job
}

// Deploy deploys a job and waits until it runs.
func (c *Cluster) Deploy(job *functions.Job) jobmanager.DeployedView {
	c.t.Helper()
	view, err := c.Jobs.Deploy(c.t.Context(), job, jobmanager.DeployOptions{})
	if err != nil {
		c.t.Fatalf("deploy: %v", err)
	}
	if view.Waiting != "" {
		c.runs(job.Name)
	}
	return view
}

// runs waits until a job has begun: on a slow machine a deployment is answered before.
func (c *Cluster) runs(job string) {
	c.t.Helper()
	for c.t.Context().Err() == nil {
		view, err := c.Jobs.Job(c.t.Context(), job)
		if err != nil {
			c.t.Fatalf("deploy: %v", err)
		}
		if view.State != jobmanager.Created && view.State != jobmanager.Restarting {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// Ready waits until the jobs of the storage are loaded.
func (c *Cluster) Ready() {
	for c.Jobs.Ready(c.t.Context()) != nil && c.t.Context().Err() == nil {
		time.Sleep(time.Millisecond)
	}
}

// Call calls a function and waits for its committed answer.
func (c *Cluster) Call(function, key, body string) router.Answer {
	c.t.Helper()
	return c.CallWith(function, key, body, nil)
}

// CallWith calls a function with more extensions of the message.
func (c *Cluster) CallWith(function, key, body string, ext []byte) router.Answer {
	c.t.Helper()
	answer, err := c.Tasks.Dispatch(c.t.Context(), &router.Call{Namespace: "default", Type: function, Key: []byte(key), Body: []byte(body), Ext: ext})
	if err != nil {
		c.t.Fatalf("call %s/%s: %v", function, key, err)
	}
	return answer
}
