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

// fits is the INFO response of a suitable server.
const fits = "redis_version:7.0.15\r\nredis_mode:standalone\r\nrole:master\r\nmaxmemory_policy:noeviction\r\n"

// startMini starts an in-process Redis that responds to INFO with info.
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

// running is a backend whose Run is active until Close.
type running struct {
	*redis.Backend
	end func()
}

// stop drains the backlog before it ends Run, whose final write has a short timeout.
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

// committing commits every epoch as soon as it is sealed.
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

// fewerHistories divides the number of random histories, as each takes over 1000 round trips.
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

// hardlyAny is a cache size too small for most entries.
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

func TestTheLargestValueOfAStateIsKnown(t *testing.T) {
	b := open(t, newStore(t, startMini(t, fits).Addr(), 0), "job", 1)
	defer b.Close()
	loaded := statestoretest.Entry(1, "ann", "12345")
	block := statestore.NewBlockWriter(loaded.Group, nil)
	block.Add(&loaded)
	if err := b.Load(loaded.Group, block.Bytes()); err != nil {
		t.Fatal(err)
	}
	if err := b.Write([]statestore.Entry{statestoretest.Entry(1, "bob", "1"), statestoretest.Entry(2, "ann", "1"), statestoretest.Entry(2, "ann", "123")}); err != nil {
		t.Fatal(err)
	}
	if got := [3]int{b.Largest(1), b.Largest(2), b.Largest(3)}; got != [3]int{5, 3, 0} {
		t.Errorf("%v", got)
	}
}
