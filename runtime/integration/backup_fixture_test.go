package integration_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/jobcall"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// moduleBytes is a module store whose modules are their own names.
type moduleBytes struct{ sync.Map }

func digestOf(module string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(module))) }

func (m *moduleBytes) Get(digest string) ([]byte, error) {
	if module, ok := m.Load(digest); ok {
		return module.([]byte), nil
	}
	return nil, checkpoint.ErrNotExist
}

func (m *moduleBytes) Store(_ context.Context, module []byte) error {
	m.Map.Store(digestOf(string(module)), module)
	return nil
}

// outside is what several installations share.
type outside struct {
	t       *testing.T
	broker  *runtimetest.Broker
	backups checkpoint.Storage

	configure func(*taskmanager.Config) // optional; applies to later installations

	mu        sync.Mutex
	payments  map[string]int // requests by idempotency key
	forgotten []string       // UIDs whose Redis keys were deleted
	lostTopic bool
	noRewind  bool        // as for PostgreSQL
	slow      atomic.Bool // the service does not respond
}

// installation is a cluster with the modules counter and payer.
type installation struct {
	*runtimetest.Cluster
	t       *testing.T
	modules *moduleBytes
}

var payer = runtimetest.Module{{Type: "t/payer", Handlers: []functions.HandlerSpec{{Name: "done", Access: "internal"}}, Run: func(c *runtimetest.Call) error {
	if abi.PseudoHeader(c.Ext, abi.HeaderHandler) == nil {
		c.Effect(abi.Op{Kind: abi.Request, Target: []byte("pay"), Type: []byte("POST"), Key: []byte("/"), Topic: []byte("done")})
	}
	return nil
}}}

func backupTest(t *testing.T, test func(*testing.T, *outside)) {
	synctest.Test(t, func(t *testing.T) {
		test(t, &outside{t: t, broker: runtimetest.NewBroker(2, "in", "out", "dead"), backups: &checkpoint.MemoryStorage{}, payments: map[string]int{}})
	})
}

func (o *outside) install(interval time.Duration) *installation {
	i := &installation{runtimetest.New(o.t, o.broker), o.t, &moduleBytes{}}
	i.Modules[digestOf("counter")], i.Modules[digestOf("payer")], i.Log = counter, payer, io.Discard
	i.Modules[digestOf("planner")], i.Modules[digestOf("forwarder")], i.Modules[digestOf("orders")] = planner, forwarder, timedOrders
	i.Modules[digestOf("waiter")], i.Modules[digestOf("logins")] = waiter(), logins
	i.Forget = func(_ context.Context, uid string) error {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.forgotten = append(o.forgotten, uid)
		return nil
	}
	i.Configure = func(c *taskmanager.Config) {
		c.CallService = func(ctx context.Context, r *router.ServiceRequest) (router.ServiceResponse, error) {
			if o.slow.Load() {
				<-ctx.Done()
				return router.ServiceResponse{}, ctx.Err()
			}
			o.mu.Lock()
			defer o.mu.Unlock()
			o.payments[r.IdempotencyKey]++
			return router.ServiceResponse{Status: 200}, nil
		}
		client := jobcall.New(c.CallService)
		client.Dispatch = func(ctx context.Context, call *router.Call) (router.Answer, error) {
			return i.Tasks.Dispatch(ctx, call)
		}
		c.CallService = client.Call
		if o.configure != nil {
			o.configure(c)
		}
	}
	i.ConfigureJobs = func(c *jobmanager.Config) {
		c.Modules = i.modules
		c.Backups = backup.Config{Storage: "memory", Interval: interval, Keep: 2, Open: func(context.Context, string, bool) (checkpoint.Storage, func() error, error) {
			return o.backups, func() error { return nil }, nil
		}}
		c.Rewind = func(_ context.Context, in *functions.Ingress, _ []router.Position) (*functions.Ingress, error) {
			if o.noRewind {
				next := *in
				next.Group = "new snapshot"
				return &next, nil
			}
			if o.lostTopic {
				return nil, fmt.Errorf("%w: in", router.ErrUnknownTopic)
			}
			return nil, nil
		}
	}
	i.Start()
	i.Ready()
	return i
}

func (i *installation) must(_ any, err error) {
	i.t.Helper()
	if err != nil {
		i.t.Fatal(err)
	}
}

func (i *installation) job(name, module string, targets ...string) *functions.Job {
	i.must(nil, i.modules.Store(i.t.Context(), []byte(module)))
	return i.Job(name, digestOf(module), 2, targets...)
}

func (i *installation) paying(name string) *functions.Job {
	job := i.job(name, "payer", "t/payer")
	job.RestorePoints.KeepInput, job.Services = true, []functions.Service{{ID: "pay", Concurrency: 8, Retry: functions.Retry{Attempts: 1}}}
	return job
}

func (i *installation) backUp(name, want string) backup.Backup {
	i.t.Helper()
	b, err := i.Jobs.Backups().Create(i.t.Context(), "", name)
	if err != nil || b.State != want {
		i.t.Fatalf("backup %s is not %s: %+v, %v", name, want, b, err)
	}
	return b
}

func (i *installation) restore(name string, s backup.Selection) backup.RestorePlan {
	i.t.Helper()
	plan, err := i.Jobs.Backups().Restore(i.t.Context(), "", name, s)
	i.must(plan, err)
	return plan
}

func (i *installation) confirm(job string) {
	i.t.Helper()
	i.must(i.Jobs.Backups().Confirm(i.t.Context(), job, backup.Confirmation{OriginalGone: true}))
	time.Sleep(2 * time.Second)
}

func (i *installation) counts(want string) {
	i.t.Helper()
	if got := i.Call("t/counter", "ann", "0"); string(got.Body) != want {
		i.t.Fatalf("the count is %s, %v; want %s", got.Body, got.Problem, want)
	}
}

func (i *installation) backups() (names []string) {
	all, err := i.Jobs.Backups().List(i.t.Context(), "")
	i.must(all, err)
	for _, b := range all {
		names = append(names, b.Name)
	}
	return names
}

func (o *outside) produce(n int) {
	for range n {
		o.broker.Produce("in", "ann", []byte("1"))
		time.Sleep(2 * time.Second)
	}
}
