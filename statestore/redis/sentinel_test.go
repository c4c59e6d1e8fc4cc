package redis_test

import (
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"

	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/redis"
	"github.com/weir-run/weir/statestore/statestoretest"
)

// sentinel is a fake Sentinel, whose master "main" the test chooses.
type sentinel struct {
	address string
	names   atomic.Pointer[miniredis.Miniredis]
}

// startSentinel starts a sentinel that requires a password, unless that is empty.
func startSentinel(t *testing.T, password string, master *miniredis.Miniredis) *sentinel {
	l, err := server.NewServer("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	s := &sentinel{address: l.Addr().String()}
	s.names.Store(master)
	for command, answer := range map[string]server.Cmd{
		"AUTH": func(c *server.Peer, _ string, args []string) {
			if password == "" || args[len(args)-1] != password {
				c.WriteError("WRONGPASS invalid username-password pair or user is disabled.")
				return
			}
			c.ClientName = "known"
			c.WriteOK()
		},
		"SENTINEL": func(c *server.Peer, _ string, args []string) {
			switch host, port, _ := net.SplitHostPort(s.names.Load().Addr()); {
			case password != "" && c.ClientName != "known":
				c.WriteError("NOAUTH Authentication required.")
			case args[1] != "main":
				c.WriteNullArray()
			default:
				c.WriteStrings([]string{host, port})
			}
		},
	} {
		if err := l.Register(command, answer); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func TestAMasterThatLacksWritesIsNotBelieved(t *testing.T) {
	first, second := startMini(t, fits), startMini(t, fits)
	who := startSentinel(t, "", first)
	s := newStoreOf(t, redis.Config{Addresses: []string{who.address}, Master: "main", CacheBytes: 1})
	ann := statestoretest.Entry(1, "ann", "3")
	key := keyOf("job", ann)
	b := open(t, s, "job", 1)
	second.HSet(key, "mark", first.HGet(key, "mark")) // the last write that is replicated
	if err := b.Write([]statestore.Entry{ann}); err != nil {
		t.Fatal(err)
	}
	sealed := b.Seal()
	sealed.Committed(2)
	b.stop()
	if got, err := read(b, "ann"); got != "3" || err != nil {
		t.Fatalf("read %q, error %v", got, err)
	}

	who.names.Store(second)
	first.Server().Close()
	if got, err := read(b, "ann"); err == nil || !strings.Contains(err.Error(), "Redis has lost writes") {
		t.Errorf("of a replica that lags %q is served, error %v", got, err)
	}
	next := open(t, s, "job", 2)
	if err := next.Load(ann.Group, sealed.Blocks[0].Bytes); err != nil {
		t.Fatal(err)
	}
	if got, err := read(next, "ann"); got != "3" || err != nil {
		t.Errorf("rebuilt from the checkpoint: read %q, error %v", got, err)
	}
	next.stop()

	if err := first.StartAddr("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	who.names.Store(first)
	second.Server().Close()
	if got, err := read(next, "ann"); err == nil || !strings.Contains(err.Error(), "another attempt owns it") {
		t.Errorf("of a former master %q is served, error %v", got, err)
	}
}

func TestSentinelsAreAskedUntilOneNamesTheMaster(t *testing.T) {
	m := startMini(t, fits)
	open, closed := startSentinel(t, "", m), startSentinel(t, "secret", m)
	m.RequireUserAuth("weir", "secret")
	for _, c := range []struct {
		what, name, want string
		sentinels        []string
	}{
		{"the first is dead", "main", "", []string{"127.0.0.1:1", open.address}},
		{"it wants the password of Redis", "main", "", []string{closed.address}},
		{"another name", "mian", `no master is named "mian"`, []string{open.address}},
		{"the server in its place", "main", "it is not a Sentinel", []string{startMini(t, fits).Addr()}},
	} {
		s := newStoreOf(t, redis.Config{
			Addresses: c.sentinels, Master: c.name, Username: "weir", Password: "secret", Secrets: func(ref string) (string, error) { return ref, nil },
		})
		_, err := s.Open(t.Context(), redis.Task{Job: "job", Attempt: 1, To: 1})
		if c.want == "" && err != nil || c.want != "" && (!errors.Is(err, redis.ErrUnfit) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: error %v, want %q", c.what, err, c.want)
		}
	}
}

// During a failover, the Sentinels may name a server that is still, or again, a replica.
func TestAReplicaThatSentinelsNameIsWaitedFor(t *testing.T) {
	m := startMini(t, strings.Replace(fits, "role:master", "role:slave", 1))
	s := newStoreOf(t, redis.Config{Addresses: []string{startSentinel(t, "", m).address}, Master: "main"})
	if err := s.Check(t.Context()); err == nil || errors.Is(err, redis.ErrUnfit) {
		t.Errorf("error %v", err)
	}

	outdated, informed := startSentinel(t, "", m), startSentinel(t, "", startMini(t, fits))
	s = newStoreOf(t, redis.Config{Addresses: []string{outdated.address, informed.address}, Master: "main"})
	if _, err := s.Open(t.Context(), redis.Task{Job: "job", Attempt: 1, To: 1}); err != nil {
		t.Errorf("a Sentinel that has not seen the failover is asked first again: %v", err)
	}
}
