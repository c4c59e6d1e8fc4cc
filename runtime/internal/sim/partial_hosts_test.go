package sim_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/base/storagewatch"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/internal/hosthealth"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/memory"
)

// failure is how a path from a host to a dependency is broken.
type failure string

const (
	dropped failure = "dropped"
	refused failure = "refused"
	oneWay  failure = "one-way" // requests arrive, and responses do not
	slow    failure = "slow"

	slowDelay = 4 * time.Second
	// giveUpAfter is how long the model of a storage client retries.
	giveUpAfter = time.Minute
)

var (
	jobManagerHosts  = []string{"jm1", "jm2"}
	taskManagerHosts = []string{"tm1", "tm2", "tm3", "tm4"}
	errRefused       = errors.New("connection refused")
)

// hosts is a cluster of the real roles, each with its own wire.Host, on which single paths can fail.
// jm1 wins the only election, so any other leader has taken over after a complaint.
type hosts struct {
	t       *testing.T
	storage checkpoint.MemoryStorage
	brokers map[string]*runtimetest.Broker // by job
	tasks   map[string]*taskmanager.Manager
	running sync.WaitGroup

	mu        sync.Mutex
	broken    map[[2]string]failure // by host and dependency
	listeners map[string]*loopback.Memory
	leaders   []*jobmanager.Manager // of each term
}

func startHosts(t *testing.T) *hosts {
	h := &hosts{
		t: t, brokers: map[string]*runtimetest.Broker{}, tasks: map[string]*taskmanager.Manager{},
		broken: map[[2]string]failure{}, listeners: map[string]*loopback.Memory{},
	}
	ctx, stop := context.WithCancel(context.Background())
	t.Cleanup(func() { h.heal(); stop(); h.running.Wait(); time.Sleep(time.Minute) })
	for _, name := range jobManagerHosts {
		h.running.Go(func() { h.runJobManager(ctx, name) })
	}
	for _, name := range taskManagerHosts {
		h.startTaskManager(ctx, name)
	}
	time.Sleep(5 * time.Second)
	return h
}

func (h *hosts) fail(host, dependency string, how failure) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.broken[[2]string{host, dependency}] = how
}

func (h *hosts) heal() {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.broken)
}

func (h *hosts) failure(host, dependency string) failure {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.broken[[2]string{host, dependency}]
}

// leader returns the latest JobManager, and the number of terms so far.
func (h *hosts) leader() (*jobmanager.Manager, int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.leaders[len(h.leaders)-1], len(h.leaders)
}

// use performs a request, which may be nil, over a path.
func (h *hosts) use(ctx context.Context, host, dependency string, request func() error) (err error) {
	await := func(how failure) {
		for h.failure(host, dependency) == how && backoff.Sleep(ctx, 100*time.Millisecond) {
		}
	}
	await(dropped)
	switch h.failure(host, dependency) {
	case refused:
		return errRefused
	case slow:
		backoff.Sleep(ctx, slowDelay)
	}
	if request != nil && ctx.Err() == nil {
		err = request()
	}
	await(oneWay)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// retry is use by a client that waits for its server.
func (h *hosts) retry(ctx context.Context, host, dependency string, request func() error) error {
	for {
		if err := h.use(ctx, host, dependency, request); err != errRefused || !backoff.Sleep(ctx, time.Second) {
			return err
		}
	}
}

func (h *hosts) log(host string) *slog.Logger {
	if !testing.Verbose() || *seedsFlag > 1 {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(h.t.Output(), nil)).With("host", host)
}

func (h *hosts) join(host, process string, seeds ...string) *runtime.Host {
	listener := loopback.Listen()
	h.mu.Lock()
	h.listeners[host] = listener
	h.mu.Unlock()
	network, err := runtime.Remote(runtime.HostConfig{
		Cluster: "sim", Role: "sim", Name: process, Address: host + ":1", Seeds: seeds, Listener: listener, Token: "a token that is long enough", Log: h.log(host),
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return h.dial(ctx, host, strings.TrimSuffix(address, ":1"))
		},
	})
	if err != nil {
		panic(err)
	}
	return network
}

func (h *hosts) dial(ctx context.Context, from, to string) (net.Conn, error) {
	if err := errors.Join(h.use(ctx, from, to, nil), h.use(ctx, to, from, nil)); err != nil {
		return nil, err
	}
	h.mu.Lock()
	listener := h.listeners[to]
	h.mu.Unlock()
	if listener == nil {
		return nil, errRefused
	}
	server, err := listener.Dial()
	if err != nil {
		return nil, err
	}
	client, relay := net.Pipe()
	h.carry(relay, server, from, to)
	h.carry(server, relay, to, from)
	return client, nil
}

// carry copies one direction of a connection. As with TCP, a path that works one way carries nothing.
func (h *hosts) carry(in, out net.Conn, from, to string) {
	type segment struct {
		sent time.Time
		data []byte
	}
	queue := make(chan segment, 1<<12)
	is := func(kinds ...failure) bool {
		return slices.Contains(kinds, h.failure(from, to)) || slices.Contains(kinds, h.failure(to, from))
	}
	go func() {
		defer close(queue)
		for buffer := make([]byte, 64<<10); ; {
			n, err := in.Read(buffer)
			if err != nil {
				return
			}
			queue <- segment{time.Now(), slices.Clone(buffer[:n])}
		}
	}()
	go func() {
		defer out.Close()
		for s := range queue {
			for is(dropped, oneWay) {
				time.Sleep(100 * time.Millisecond)
			}
			if is(slow) {
				time.Sleep(time.Until(s.sent.Add(slowDelay / 2)))
			}
			if is(refused) {
				_, _ = in.Close(), out.Close()
			}
			_, _ = out.Write(s.data)
		}
	}()
}

func (h *hosts) runJobManager(ctx context.Context, host string) {
	storage := &hostStorage{h, host, &h.storage}
	for elected := host == "jm1"; ctx.Err() == nil; elected = false {
		var next jobmanager.Leadership
		if !elected {
			next.Replaces, _, _ = jobmanager.AwaitFailedLeader(ctx, storage, host)
		}
		if leadership, err := jobmanager.Lead(ctx, storage, next); err == nil {
			h.lead(ctx, host, storage, leadership.Number)
		}
	}
}

func (h *hosts) lead(ctx context.Context, host string, storage checkpoint.Storage, number uint64) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	superseded := func(ctx context.Context) (bool, error) {
		latest, err := jobmanager.LatestLeadership(ctx, storage)
		if latest > number {
			end()
		}
		return latest > number, err
	}
	network := h.join(host, runtime.LeaderName("process", number))
	resources := resourcemanager.New(network.Join(runtime.LeaderName(runtime.ResourceManager, number)), resourcemanager.Config{Log: h.log(host)})
	jobs := jobmanager.New(network.Join(runtime.LeaderName(runtime.JobManager, number)), jobmanager.Config{
		Storage: storage, Cores: 2, Log: h.log(host), Inline: -1, Superseded: superseded, Replaced: end,
		Check: func(context.Context, *functions.Job) ([]string, error) { return nil, nil },
	})
	h.mu.Lock()
	h.leaders = append(h.leaders, jobs)
	h.mu.Unlock()
	var roles sync.WaitGroup
	defer roles.Wait()
	for _, run := range []func(context.Context) error{network.Run, resources.Run, jobs.Run} {
		roles.Go(func() { defer end(); _ = run(ctx) })
	}
	for backoff.Sleep(ctx, 10*time.Second) {
		_ = hosthealth.Try(ctx, func(ctx context.Context) error { _, err := superseded(ctx); return err })
	}
}

func (h *hosts) startTaskManager(ctx context.Context, host string) {
	network := h.join(host, host, "jm1:1", "jm2:1")
	check := func(dependency string) func(context.Context) error {
		return func(ctx context.Context) error { return h.use(ctx, host, dependency, nil) }
	}
	m := taskmanager.New(network.Join(host), taskmanager.Config{
		Host: network, Address: host + ":1", Log: h.log(host), Slots: 8,
		Storage: &hostStorage{h, host, &h.storage}, CheckStorage: func(context.Context) error { return nil },
		CheckRedis: check("redis"),
		Login:      func(ctx context.Context, _ functions.Cluster) error { return check("login")(ctx) },
		CheckDisk:  func(ctx context.Context) (string, error) { return "", check("disk")(ctx) },
		Watch: func(ctx context.Context, c functions.Cluster, report func(error)) {
			hosthealth.Poll(check(c.Address))(ctx, report)
		},
		State: func(ctx context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			if r.Backend == functions.RedisState {
				if err := h.retry(ctx, host, "redis", nil); err != nil {
					return nil, err
				}
			}
			return memory.New(memory.Config{From: r.From, To: r.To, Undo: r.Undo}), nil
		},
		Modules: func(ctx context.Context, m *functions.Module) (taskmanager.Module, error) {
			return countingModule(m.Digest), errors.Join(check("disk")(ctx), check("module")(ctx))
		},
		Ingress: func(r *taskmanager.IngressRequest) (router.Ingress, error) { return h.brokers[r.Job].Ingress(r) },
		Egress: func(r *taskmanager.EgressRequest) (router.Egress, error) {
			egress, err := h.brokers[r.Job].Egress(r)
			return &hostEgress{egress, func(ctx context.Context, request func() error) error {
				return h.retry(ctx, host, "login", func() error {
					return h.retry(ctx, host, "table", func() error { return h.retry(ctx, host, r.Cluster.Address, request) })
				})
			}, func() bool { return h.failure(host, "login")+h.failure(host, "table") != "" }}, err
		},
	})
	h.tasks[host] = m
	h.running.Go(func() { _ = network.Run(ctx) })
	h.running.Go(func() { _ = m.Run(ctx) })
}

// hostStorage is the storage as one host sees it. Besides "storage", the path "storage-writes" can fail
// alone. A failed "permission" refuses writes without a retry. There are also "snapshot-reads" and "snapshot-writes", which no check uses.
type hostStorage struct {
	hosts *hosts
	host  string
	checkpoint.Storage
}

func (s *hostStorage) do(ctx context.Context, path string, request func() error) error {
	ctx, cancel := storagewatch.WithTimeout(ctx, giveUpAfter)
	defer cancel()
	return s.hosts.retry(ctx, s.host, "storage", func() error { return s.hosts.retry(ctx, s.host, path, request) })
}

func (s *hostStorage) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if s.hosts.failure(s.host, "permission") != "" {
		return errors.New("access denied")
	}
	return s.do(ctx, "storage-writes", func() error {
		create := func() error { return s.Storage.Create(ctx, name, write) }
		if strings.Contains(name, "/data/") {
			return s.do(ctx, "snapshot-writes", create)
		}
		return create()
	})
}

func (s *hostStorage) Open(ctx context.Context, name string) (file checkpoint.File, err error) {
	path := ""
	if strings.HasPrefix(name, "jobs/") {
		path = "snapshot-reads"
	}
	err = s.do(ctx, path, func() (err error) { file, err = s.Storage.Open(ctx, name); return err })
	return file, err
}

func (s *hostStorage) List(ctx context.Context, prefix string) (names []string, err error) {
	err = s.do(ctx, "", func() (err error) { names, err = s.Storage.List(ctx, prefix); return err })
	return names, err
}

func (s *hostStorage) Delete(ctx context.Context, name string) error {
	return s.do(ctx, "", func() error { return s.Storage.Delete(ctx, name) })
}

// hostEgress is a destination as one host sees it.
type hostEgress struct {
	router.Egress
	do     func(context.Context, func() error) error
	denied func() bool // by the path "login", or by "table", which has no check
}

func (e *hostEgress) Delay() string {
	if e.denied() {
		return "access is denied"
	}
	return ""
}

type hostLane struct {
	router.Lane
	do func(context.Context, func() error) error
}

func (e *hostEgress) Lane(id string) (router.Lane, error) {
	lane, err := e.Egress.Lane(id)
	return hostLane{lane, e.do}, err
}

func (l hostLane) Publish(ctx context.Context, number uint64, outbox [][]byte) error {
	return l.do(ctx, func() error { return l.Lane.Publish(ctx, number, outbox) })
}

func (l hostLane) Recover(ctx context.Context, known bool, last uint64, cookie []byte, pending []router.Pending) error {
	return l.do(ctx, func() error { return l.Lane.Recover(ctx, known, last, cookie, pending) })
}
