//go:build e2e

package redis_test

import (
	"errors"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/internal/testenv/redisserver"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/redis"
	"github.com/weir-run/weir/statestore/statestoretest"
)

func startReal(t *testing.T, args ...string) *redisserver.Server {
	t.Helper()
	s, err := redisserver.Start(t.Context(), t.TempDir(), args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func TestTheBackendMeetsTheContractOnARealRedis(t *testing.T) {
	conforms(t, redis.Config{Addresses: []string{startReal(t).Address}})
}

// documented is the ACL from docs/storage.md#state-backends. ofCluster is what a cluster adds.
const (
	documented = "~weir:* +@hash +@scripting +unlink +exists +info +ping"
	ofCluster  = " +asking +cluster|info +cluster|slots +cluster|shards"
)

func TestAUserNeedsTheDocumentedRights(t *testing.T) {
	server := startReal(t)
	for user, c := range map[string]struct{ rights, password, want string }{
		"weir":     {documented, "secret", ""},
		"reader":   {"~weir:* +@read +info +ping", "secret", "lacks a permission"},
		"stranger": {strings.Replace(documented, "weir", "other", 1), "secret", "lacks a permission"},
		"mistaken": {documented, "wrong", "--redis-password"},
	} {
		order(t, server, append([]string{"ACL", "SETUSER", user, "on", ">secret"}, strings.Fields(c.rights)...)...)
		s, err := redis.New(redis.Config{
			Addresses: []string{server.Address}, Username: user, Password: c.password, Log: slog.New(slog.DiscardHandler),
			Secrets: func(ref string) (string, error) { return ref, nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		err = s.Check(t.Context())
		if c.want == "" && err != nil || c.want != "" && (!errors.Is(err, redis.ErrUnfit) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: error %v, want %q", user, err, c.want)
		}
		if err != nil && strings.Contains(err.Error(), c.password) && c.password == "secret" {
			t.Errorf("%s: the error tells the password: %v", user, err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestAFullRedisSaysSo(t *testing.T) {
	s := newStore(t, startReal(t, "--maxmemory", "100kb").Address, 0)
	if err := s.Check(t.Context()); err == nil || !strings.Contains(err.Error(), "raise its maxmemory") {
		t.Errorf("error %v", err)
	}
}

func TestEveryServerOfAClusterHasToFit(t *testing.T) {
	c := startCluster(t)
	for _, server := range c.Servers {
		order(t, server, append([]string{"ACL", "SETUSER", "weir", "on", ">secret"}, strings.Fields(documented+ofCluster)...)...)
	}
	last := c.Servers[2]
	s := newStoreOf(t, redis.Config{
		Addresses: []string{c.Servers[0].Address}, Cluster: true, Username: "weir", Password: "secret",
		Secrets: func(ref string) (string, error) { return ref, nil },
	})
	if err := s.Check(t.Context()); err != nil {
		t.Error(err)
	}
	refused := func(want string) {
		t.Helper()
		if err := s.Check(t.Context()); !errors.Is(err, redis.ErrUnfit) || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
	order(t, last, "ACL", "SETUSER", "weir", "-hset")
	refused("lacks a permission")
	order(t, last, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
	refused("redis " + last.Address + ": this redis cannot hold state: its maxmemory-policy is allkeys-lru")
	for _, server := range c.Servers { // the change does not propagate
		order(t, server, "CLUSTER", "DELSLOTS", "7")
	}
	refused("only 16383 of the cluster's 16384 slots have a server")
}

func TestServersThatAreSomethingElseAreRefused(t *testing.T) {
	w, c := startWatched(t), startCluster(t)
	master, err := w.Master()
	if err != nil {
		t.Fatal(err)
	}
	replica := startReal(t, "--replicaof", "127.0.0.1", "1")
	for what, c := range map[string]struct {
		cfg  redis.Config
		want string
	}{
		"a replica":             {redis.Config{Addresses: []string{replica.Address}}, "it is a read-only replica; use the primary's address"},
		"a Sentinel":            {redis.Config{Addresses: []string{w.Sentinel.Address}}, "use redis+sentinel://host:port/NAME"},
		"a part of a cluster":   {redis.Config{Addresses: []string{c.Servers[1].Address}}, "use redis+cluster://host:port"},
		"a server, no cluster":  {redis.Config{Addresses: []string{master.Address}, Cluster: true}, "cluster support disabled; use host:port"},
		"a server, no Sentinel": {redis.Config{Addresses: []string{master.Address}, Master: redisserver.MasterName}, "it is not a Sentinel"},
	} {
		if err := newStoreOf(t, c.cfg).Check(t.Context()); !errors.Is(err, redis.ErrUnfit) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %v, want %q", what, err, c.want)
		}
	}
}

// A cursor from one server process would skip entries in another.
func TestAWalkDoesNotGoOnBehindARestart(t *testing.T) {
	server := startReal(t)
	b := open(t, newStore(t, server.Address, 1), "job", 1)
	var entries []statestore.Entry
	for i := 0; len(entries) < 5000; i++ {
		if e := statestoretest.Entry(1, strconv.Itoa(i), "3"); e.Group == 0 {
			entries = append(entries, e)
		}
	}
	commit(t, b, 2, entries...)
	b.stop()
	seen := 0
	walk := func(amid func()) error {
		seen = 0
		return b.Each(0, 1, func(statestore.Entry) bool {
			if seen++; seen == 1 {
				amid()
			}
			return true
		})
	}
	if err := walk(func() {}); err != nil || seen != len(entries) {
		t.Fatalf("%d of %d entries, error %v", seen, len(entries), err)
	}
	err := walk(func() {
		if err := errors.Join(server.Kill(), server.Restart(t.Context())); err != nil {
			t.Fatal(err)
		}
	})
	if err == nil {
		t.Errorf("%d of %d entries, and no error", seen, len(entries))
	}
}

// A cluster reports two ports for each server, one of them for TLS.
func TestAClusterIsReachedOverTLS(t *testing.T) {
	authority, err := kafkabroker.NewAuthority("authority")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := authority.Issue(dir, "redis"); err != nil {
		t.Fatal(err)
	}
	files := &functions.TLS{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	free, err := loopback.Free(2)
	if err != nil {
		t.Fatal(err)
	}
	port := func(address string) string { return strings.TrimPrefix(address, "127.0.0.1:") }
	server := startReal(t, append(redisserver.InCluster(port(free[0])), "--tls-cluster", "yes", "--tls-port", port(free[1]),
		"--tls-ca-cert-file", files.CA, "--tls-cert-file", files.Cert, "--tls-key-file", files.Key)...)
	if err := server.TakeSlots(0, 1); err != nil {
		t.Fatal(err)
	}
	if err := server.Await(t.Context(), "a cluster that serves", "cluster_state:ok", "CLUSTER", "INFO"); err != nil {
		t.Fatal(err)
	}
	if err := newStoreOf(t, redis.Config{Addresses: free[1:], Cluster: true, TLS: files}).Check(t.Context()); err != nil {
		t.Error(err)
	}
}
