package redis_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"

	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/redis"
	"github.com/weir-run/weir/statestore/statestoretest"
)

// fits is what a server says of itself that can hold state.
const fits = "redis_version:7.0.15\r\nredis_mode:standalone\r\nrole:master\r\nmaxmemory_policy:noeviction\r\n"

// startMini starts a Redis in this process, which says what info holds.
func startMini(t *testing.T, info string) *miniredis.Miniredis {
	m := miniredis.RunT(t)
	m.Server().SetPreHook(func(c *server.Peer, command string, _ ...string) bool {
		if strings.EqualFold(command, "INFO") {
			c.WriteBulk(info)
			return true
		}
		return false
	})
	return m
}

// newStore makes a Store for one server.
func newStore(t *testing.T, address string, cache int64) *redis.Store {
	t.Helper()
	return newStoreOf(t, redis.Config{Addresses: []string{address}, CacheBytes: cache})
}

func newStoreOf(t *testing.T, cfg redis.Config) *redis.Store {
	t.Helper()
	cfg.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
	s, err := redis.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

var jobs atomic.Int64

// running is a backend whose Run does, until it is closed.
type running struct {
	*redis.Backend
	end func()
}

// stop ends Run when Redis has what is committed: an attempt that ends sooner has little time for that.
func (r running) stop() {
	r.Settle()
	r.end()
}

func (r running) Close() error {
	r.end()
	return r.Backend.Close()
}

func run(t *testing.T, b *redis.Backend) running {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- b.Run(ctx) }()
	return running{b, sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})}
}

func open(t *testing.T, s *redis.Store, job string, attempt uint64) running {
	t.Helper()
	b, err := s.Open(t.Context(), redis.Task{Job: job, Attempt: attempt, To: statestoretest.Groups})
	if err != nil {
		t.Fatal(err)
	}
	return run(t, b)
}

// committing has every epoch committed as soon as it is sealed.
type committing struct {
	running
	checkpoint uint64
}

func (c *committing) Seal() statestore.Sealed {
	sealed := c.running.Seal()
	if c.checkpoint++; sealed.Committed != nil {
		sealed.Committed(c.checkpoint)
	}
	return sealed
}

// fewerHistories is the share of random histories that runs here: one takes a thousand round trips and more, and not microseconds.
const fewerHistories = 10

// conforms runs the suite with all entries in the cache, and with hardly any.
func conforms(t *testing.T, cfg redis.Config) {
	for name, cache := range map[string]int64{"cached": 0, "uncached": hardlyAny} {
		t.Run(name, func(t *testing.T) {
			cfg.CacheBytes = cache
			conformsOnce(t, cfg)
		})
	}
}

// hardlyAny is a cache that most entries are not in.
const hardlyAny = 10_000

func conformsOnce(t *testing.T, cfg redis.Config) {
	statestoretest.Fewer(t, fewerHistories)
	s := newStoreOf(t, cfg)
	statestoretest.Run(t, func(t *testing.T) statestore.Backend {
		return &committing{running: open(t, s, fmt.Sprint("job", jobs.Add(1)), 1)}
	})
}

func TestTheBackendMeetsTheContract(t *testing.T) {
	conforms(t, redis.Config{Addresses: []string{startMini(t, fits).Addr()}})
}

func TestCachedTellsWhetherAReadAsksRedis(t *testing.T) {
	mini := startMini(t, fits)
	b := open(t, newStore(t, mini.Addr(), 0), "job", 1)
	defer b.Close()
	block := statestore.NewBlockWriter(1, nil)
	block.Add(&statestore.Entry{Key: []byte("there"), Value: []byte("v"), Present: true})
	if err := b.Load(1, block.Bytes()); err != nil {
		t.Fatal(err)
	}
	var remote statestore.Remote = b
	for i, step := range []struct {
		entry  statestore.Entry
		cached bool
	}{
		{statestore.Entry{Group: 0, Key: []byte("in an empty group")}, true},
		{statestore.Entry{Group: 1, Key: []byte("there")}, false},
		{statestore.Entry{Group: 1, Key: []byte("there")}, true},
		{statestore.Entry{Group: 1, Key: []byte("absent")}, false},
		{statestore.Entry{Group: 1, Key: []byte("absent")}, true},
	} {
		before, cached := mini.CommandCount(), remote.Cached(&step.entry)
		if err := b.Read(1, []statestore.Entry{step.entry}); err != nil {
			t.Fatal(err)
		}
		if asked := mini.CommandCount() > before; cached != step.cached || !cached && !asked {
			t.Errorf("step %d: cached %v, and Redis was asked: %v", i, cached, asked)
		}
	}
}
