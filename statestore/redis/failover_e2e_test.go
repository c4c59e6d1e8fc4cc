//go:build e2e

package redis_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/redisserver"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/redis"
	"github.com/weir-run/weir/statestore/statestoretest"
)

func startWatched(t *testing.T) *redisserver.Watched {
	t.Helper()
	w, err := redisserver.StartWatched(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := w.Stop(); err != nil {
			t.Error(err)
		}
	})
	return w
}

func startCluster(t *testing.T) *redisserver.Cluster {
	t.Helper()
	c, err := redisserver.StartCluster(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Stop(); err != nil {
			t.Error(err)
		}
	})
	return c
}

func order(t *testing.T, s *redisserver.Server, args ...string) {
	t.Helper()
	if said, err := s.Command(args...); err != nil || strings.HasPrefix(said, "-") {
		t.Fatalf("%v: %s, error %v", args, said, err)
	}
}

func TestTheBackendMeetsTheContractOnACluster(t *testing.T) {
	c := startCluster(t)
	conformsOnce(t, redis.Config{Addresses: []string{"127.0.0.1:1", c.Servers[1].Address}, Cluster: true, CacheBytes: hardlyAny})
}

// loses kills an entry's master before the write is replicated, and restarts it after the failover.
func loses(t *testing.T, cfg redis.Config, master *redisserver.Server, e statestore.Entry, replaced, settle func(context.Context) error) {
	cfg.CacheBytes = 1
	s := newStoreOf(t, cfg)
	b := open(t, s, "job", 1)
	order(t, master, "ACL", "SETUSER", "default", "-psync", "-sync")
	order(t, master, "CLIENT", "KILL", "TYPE", "replica")
	if err := b.Write([]statestore.Entry{e}); err != nil {
		t.Fatal(err)
	}
	sealed := b.Seal()
	sealed.Committed(2)
	b.stop()
	if got, err := read(b, string(e.Key)); got != "3" || err != nil {
		t.Fatalf("read %q, error %v", got, err)
	}

	if err := master.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := replaced(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.Check(t.Context()); err != nil {
		t.Errorf("behind the failover: %v", err)
	}
	if got, err := read(b, string(e.Key)); err == nil || !strings.Contains(err.Error(), "mark") {
		t.Errorf("of a replica that lags %q is served, error %v", got, err)
	}

	next := open(t, s, "job", 2)
	if err := next.Load(e.Group, sealed.Blocks[0].Bytes); err != nil {
		t.Fatal(err)
	}
	if err := master.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, err := read(next, string(e.Key)); got != "3" || err != nil {
		t.Errorf("once the former master is back: read %q, error %v", got, err)
	}
	if err := settle(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, err := read(next, string(e.Key)); got != "3" || err != nil {
		t.Errorf("once it is a replica: read %q, error %v", got, err)
	}
	next.stop()
}

func TestWritesThatAFailoverLosesAreRebuilt(t *testing.T) {
	t.Run("Sentinel", func(t *testing.T) {
		w := startWatched(t)
		master, err := w.Master()
		if err != nil {
			t.Fatal(err)
		}
		cfg := redis.Config{Addresses: []string{"127.0.0.1:1", w.Sentinel.Address}, Master: redisserver.MasterName}
		replaced := func(ctx context.Context) error { return w.Replaced(ctx, master) }
		loses(t, cfg, master, statestoretest.Entry(1, "ann", "3"), replaced, w.Settle)
	})
	t.Run("Cluster", func(t *testing.T) {
		c := startCluster(t)
		replaced := func(ctx context.Context) error { return c.Replaced(ctx, c.Servers[0]) }
		loses(t, redis.Config{Addresses: []string{c.Servers[1].Address}, Cluster: true}, c.Servers[0], entryOn(t, c.Servers[0]), replaced, c.Settle)
	})
}

// entryOn is an entry whose key group is on the first of three servers.
func entryOn(t *testing.T, s *redisserver.Server) statestore.Entry {
	for i := range 100 {
		e := statestoretest.Entry(1, fmt.Sprint("ann-", i), "3")
		said, err := s.Command("CLUSTER", "KEYSLOT", keyOf("job", e))
		if slot, _ := strconv.Atoi(said); err == nil && slot < 5461 {
			return e
		}
	}
	t.Fatal("no key group is on the first server")
	return statestore.Entry{}
}

func TestASentinelFailoverWithTheDocumentedACLs(t *testing.T) {
	w := startWatched(t)
	master, err := w.Master()
	if err != nil {
		t.Fatal(err)
	}
	const user = "ACL SETUSER weir on >secret "
	for _, server := range w.Servers {
		order(t, server, strings.Fields(user+"~weir:* +@hash +@scripting +unlink +exists +info +ping")...)
	}
	order(t, w.Sentinel, strings.Fields(user+"+sentinel|get-master-addr-by-name")...)
	order(t, w.Sentinel, "ACL", "SETUSER", "default", "-sentinel", "+sentinel|failover") // the test's own user
	s := newStoreOf(t, redis.Config{
		Addresses: []string{w.Sentinel.Address}, Master: redisserver.MasterName, CacheBytes: 1,
		Username: "weir", Password: "secret", Secrets: func(text string) (string, error) { return text, nil },
	})
	if err := s.Check(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := w.Sentinel.Await(t.Context(), "a failover", "OK", "SENTINEL", "FAILOVER", redisserver.MasterName); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.Replaced(t.Context(), master), master.Kill()); err != nil {
		t.Fatal(err)
	}
	order(t, w.Sentinel, "ACL", "SETUSER", "default", "off")
	if err := s.Check(t.Context()); err != nil {
		t.Errorf("cannot write to the new master: %v", err)
	}
}
