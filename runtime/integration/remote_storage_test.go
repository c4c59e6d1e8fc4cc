package integration_test

import (
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/storagewatch"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// remoteStorage counts and retries reads and writes as the S3 storage does.
type remoteStorage struct {
	checkpoint.Storage
	down     atomic.Pointer[string] // requests for names that contain this fail
	requests atomic.Int64
}

func (s *remoteStorage) request(ctx context.Context, name string) (err error) {
	operation := storagewatch.Begin(ctx, 0)
	defer func() { operation.End(ctx, err != nil) }()
	for try := 0; try < 60 && ctx.Err() == nil; try++ {
		s.requests.Add(1)
		storagewatch.From(ctx).Count(storagewatch.Requests{Write: 1})
		if down := s.down.Load(); down == nil || !strings.Contains(name, *down) {
			return nil
		}
		operation.Failed("SlowDown")
		time.Sleep(time.Second)
	}
	return errors.New("gave up")
}

func (s *remoteStorage) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if err := s.request(ctx, name); err != nil {
		return err
	}
	return s.Storage.Create(ctx, name, write)
}

func (s *remoteStorage) Open(ctx context.Context, name string) (checkpoint.File, error) {
	if err := s.request(ctx, name); err != nil {
		return nil, err
	}
	return s.Storage.Open(ctx, name)
}

func onRemoteStorage(t *testing.T, module runtimetest.Module, taskManagers, budget int) (*runtimetest.Cluster, *remoteStorage) {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	s := &remoteStorage{Storage: c.Storage}
	c.Modules["v1"], c.Inline, c.Processes, c.Piped, c.Log = module, -1, taskManagers, true, io.Discard
	c.Configure = func(config *taskmanager.Config) { config.Storage, config.Slots = s, 1 }
	c.ConfigureJobs = func(config *jobmanager.Config) { config.Storage, config.RequestBudget = s, budget }
	c.Start()
	c.Ready()
	if taskManagers > 1 {
		c.AwaitTaskManagers()
	}
	return c, s
}

func storageUsage(t *testing.T, c *runtimetest.Cluster) *jobmanager.StorageUsage {
	t.Helper()
	stats, err := c.Jobs.CheckpointStats(t.Context(), "job")
	if err != nil {
		t.Fatal(err)
	}
	return stats.Storage
}

func TestRequestBudgetSettings(t *testing.T) {
	for name, test := range map[string]struct {
		taskManagers, setting int
		interval              time.Duration
		budget                int
		limiting              bool
	}{
		"default on one TaskManager": {1, 0, 0, 0, false},
		"default on two":             {2, 0, 0, 200, false},
		"exceeded":                   {2, 2, 0, 2, true},
		"off":                        {2, -1, 0, 0, false},
		"fixed interval":             {2, 2, time.Millisecond, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, s := onRemoteStorage(t, counter, test.taskManagers, test.setting)
			job := c.Job("job", "v1", test.taskManagers)
			job.Checkpoints.Interval = test.interval
			c.Deploy(job)
			time.Sleep(5 * time.Second)
			began, others := time.Now(), s.requests.Load()-storageUsage(t, c).Requests.Sum()
			for range 100 {
				c.Call("t/counter", "ann", "1")
			}
			took := time.Since(began)
			time.Sleep(3 * time.Second)
			u := storageUsage(t, c)
			if u.Budget != test.budget || u.Limiting != test.limiting || (took > 30*time.Second) != test.limiting || u.RequestsPerSecond == 0 {
				t.Errorf("%s: %+v after %v", name, u, took)
			}
			if got, want := u.Requests.Sum(), s.requests.Load()-others; got != want {
				t.Errorf("%s: counted %d requests, want %d", name, got, want)
			}
		})
	}
}

// amplifier turns each message into 128 KiB of output.
func amplifier(calls *atomic.Int64) runtimetest.Module {
	value := make([]byte, 128<<10)
	return append(counter[:1:1], runtimetest.Module{{Type: "t/amplify", Run: func(c *runtimetest.Call) error {
		calls.Add(1)
		c.Put("out", c.Key, value)
		return nil
	}}}...)
}

func TestFullOutputBuffersIgnoreTheRequestBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := onRemoteStorage(t, amplifier(&atomic.Int64{}), 1, 1)
		c.Deploy(c.Job("job", "v1", 1, "t/amplify"))
		for range 100 {
			c.Call("t/counter", "ann", "1")
		}
		for _, step := range []struct{ send, published int }{{1, 0}, {127, 128}} {
			for i := range step.send {
				c.Broker.Produce("in", strconv.Itoa(i), []byte("1"))
			}
			time.Sleep(200 * time.Millisecond)
			if got := c.Broker.Count("out") - 100; got != step.published {
				t.Errorf("%d records are published after %d more were sent, want %d", got, step.send, step.published)
			}
		}
	})
}

func TestFailedCheckpointsPauseTheInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		c, s := onRemoteStorage(t, amplifier(&calls), 1, 0)
		c.Deploy(c.Job("job", "v1", 1, "t/amplify"))
		s.down.Store(new("/data/"))
		const records = 480 // 7.5 MiB per failed checkpoint, so no single epoch reaches the limit
		for i := range records {
			c.Broker.Produce("in", strconv.Itoa(i), []byte("1"))
			time.Sleep(time.Second)
		}
		if n := calls.Load(); n > 400 {
			t.Errorf("the task holds %d MiB of output", n/8)
		}
		s.down.Store(nil)
		time.Sleep(time.Minute)
		if got := c.Broker.Count("out"); got != records {
			t.Errorf("%d records are published, want %d", got, records)
		}
	})
}

// expectStorageProblem checks every route that weir jobs and the console use.
func expectStorageProblem(t *testing.T, c *runtimetest.Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, versionsErr := c.Jobs.Versions(ctx, "job")
	_, eventsErr := c.Jobs.Events(ctx, "job", 0, false)
	view, viewErr := c.Jobs.Job(ctx, "job")
	list, listErr := c.Jobs.Jobs(ctx)
	overview, err := c.Jobs.Overview(ctx, "")
	if err := errors.Join(versionsErr, eventsErr, viewErr, listErr, err); err != nil {
		t.Fatal(err)
	}
	for _, v := range []jobmanager.JobView{view, list[0]} {
		if v.State == jobmanager.Running && v.StatsIncomplete != (v.Tasks < v.Parallelism) {
			t.Fatalf("%d of %d tasks report, and statsIncomplete is %t", v.Tasks, v.Parallelism, v.StatsIncomplete)
		}
	}
	for _, p := range []*jobmanager.JobProblem{view.Problem, list[0].Problem, overview[0].Problem} {
		if p == nil || p.Code != "storage" || !strings.Contains(p.Reason, "SlowDown") {
			t.Fatalf("the job is %s with problem %+v", view.State, p)
		}
	}
}

func TestStorageOutageIsNamedAndBypassesTheRestartStrategy(t *testing.T) {
	for name, files := range map[string]string{"everything": "", "snapshots": "/data/", "manifests": "/manifest-"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, s := onRemoteStorage(t, chain, 2, 0)
				job := c.Job("job", "v1", 2, "t/source")
				job.Restart = functions.Restart{Strategy: "none"}
				c.Deploy(job)
				s.down.Store(&files)
				const records = 40
				for i := range records {
					c.Broker.Produce("in", "s"+strconv.Itoa(i%7), []byte(strconv.Itoa(i)))
					time.Sleep(20 * time.Second)
					expectStorageProblem(t, c)
				}
				s.down.Store(nil)
				expectStall(t, c, 30*time.Second, "")
				check(t, wait(t, c, "out", records), records)
				c.Broker.Produce("in", "later", []byte("1"))
				wait(t, c, "out", records+1)
				c.End(1) // any other failure still follows the strategy
				stateAfter(t, c, 30*time.Second, "job", jobmanager.Failed)
			})
		})
	}
}
