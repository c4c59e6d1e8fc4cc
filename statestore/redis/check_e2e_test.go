//go:build e2e

package redis_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/statestore/redis"
	"github.com/weir-run/weir/statestore/statestoretest"
)

func TestVolatileEvictionPoliciesKeepState(t *testing.T) {
	for _, policy := range []string{"volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"} {
		server := startReal(t, "--maxmemory-policy", policy, "--maxmemory", "3mb", "--rename-command", "CONFIG", "")
		s := newStore(t, server.Address, 1)
		if err := s.Check(t.Context()); err != nil {
			t.Fatalf("%s: %v", policy, err)
		}
		b, entry := open(t, s, "job", 1), statestoretest.Entry(1, "ann", "3")
		commit(t, b, 2, entry)
		b.stop()
		for n := range 200 {
			order(t, server, "SETEX", strconv.Itoa(n), "3600", strings.Repeat("x", 30_000))
		}
		if stats, err := server.Command("INFO", "stats"); err != nil || strings.Contains(stats, "evicted_keys:0") {
			t.Fatalf("%s: nothing was evicted, error %v", policy, err)
		}
		if got, err := server.Command("EXISTS", keyOf("job", entry)); err != nil || strings.TrimPrefix(got, ":") != "1" {
			t.Errorf("%s: EXISTS returned %q, error %v", policy, got, err)
		}
	}
}

// Clients send ASKING only while a slot migrates, so a missing permission would show up late.
func TestAClusterUserNeedsAsking(t *testing.T) {
	c := startCluster(t)
	for _, server := range c.Servers {
		order(t, server, strings.Fields("ACL SETUSER weir on >secret "+documented+ofCluster)...)
	}
	s := newStoreOf(t, redis.Config{
		Addresses: []string{c.Servers[0].Address}, Cluster: true, Username: "weir", Password: "secret",
		Secrets: func(ref string) (string, error) { return ref, nil },
	})
	if err := s.Check(t.Context()); err != nil {
		t.Fatal(err)
	}
	order(t, c.Servers[2], "ACL", "SETUSER", "weir", "-asking")
	if err := s.Check(t.Context()); !errors.Is(err, redis.ErrUnfit) || !strings.Contains(err.Error(), "+asking") {
		t.Errorf("error %v", err)
	}
}
