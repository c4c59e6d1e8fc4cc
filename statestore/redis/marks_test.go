package redis_test

import (
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/redis"
	"github.com/weir-run/weir/statestore/statestoretest"
)

// commit writes entries and commits them in a checkpoint.
func commit(t *testing.T, b running, checkpoint uint64, entries ...statestore.Entry) {
	t.Helper()
	if err := b.Write(entries); err != nil {
		t.Fatal(err)
	}
	b.Seal().Committed(checkpoint)
}

func read(b running, key string) (string, error) {
	e := []statestore.Entry{statestoretest.Entry(1, key, "")}
	err := b.Read(1, e)
	return string(e[0].Value), err
}

// keyOf returns the Redis key of an entry's key group.
func keyOf(job string, e statestore.Entry) string {
	return "weir:{" + job + "/" + string(rune('0'+e.Group)) + "}"
}

func TestOtherClientsReadWhatIsCommitted(t *testing.T) {
	m := startMini(t, fits)
	s := newStore(t, m.Addr(), 0)
	b, err := s.Open(t.Context(), redis.Task{Job: "job", Attempt: 7, To: statestoretest.Groups, States: []functions.StateKey{
		{Function: functions.TypeName{Namespace: "shop", Name: "cart"}, State: "items"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	r := run(t, b)
	ann, until, odd := statestoretest.Entry(1, "ann", "3"), statestoretest.Entry(1, "until", "4"), statestoretest.Entry(1, "odd", "\x00ttl5")
	until.Expires = 258
	if err := r.Write([]statestore.Entry{ann, until, odd}); err != nil {
		t.Fatal(err)
	}
	sealed := r.Seal()
	if got := m.HGet(keyOf("job", ann), "1:ann"); got != "" {
		t.Errorf("%q is there ahead of its checkpoint", got)
	}
	sealed.Committed(42)
	r.stop()
	for _, c := range []struct{ key, field, want string }{
		{keyOf("job", ann), "1:ann", "3"},
		{keyOf("job", until), "1:until", "\x00ttl\x02\x01\x00\x00\x00\x00\x00\x004"},
		{keyOf("job", odd), "1:odd", "\x00ttl\x00\x00\x00\x00\x00\x00\x00\x00\x00ttl5"},
		{keyOf("job", ann), "mark", "7/1/42"},
		{"weir:{job}", "0", "shop/cart items"},
	} {
		if got := m.HGet(c.key, c.field); got != c.want {
			t.Errorf("%s of %s is %q, want %q", c.field, c.key, got, c.want)
		}
	}
	if err := s.Forget(t.Context(), "job"); err != nil || len(m.Keys()) > 0 {
		t.Errorf("a deleted job leaves %v, error %v", m.Keys(), err)
	}
}

func TestAnAttemptThatIsOverChangesNothing(t *testing.T) {
	m := startMini(t, fits)
	s := newStore(t, m.Addr(), 1)
	old, err := s.Open(t.Context(), redis.Task{Job: "job", Attempt: 1, To: statestoretest.Groups})
	if err != nil {
		t.Fatal(err)
	}
	ann := statestoretest.Entry(1, "ann", "old")
	next := open(t, s, "job", 2)
	commit(t, next, 5, statestoretest.Entry(1, "ann", "new"))
	next.stop()
	if err := old.Write([]statestore.Entry{ann}); err != nil {
		t.Fatal(err)
	}
	old.Seal().Committed(4)
	if err := old.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "another attempt owns it") {
		t.Errorf("an old attempt writes with error %v", err)
	}
	if _, err := s.Open(t.Context(), redis.Task{Job: "job", Attempt: 1, To: statestoretest.Groups}); err == nil {
		t.Error("an old attempt begins")
	}
	if got := m.HGet(keyOf("job", ann), "1:ann"); got != "new" {
		t.Errorf("Redis has %q", got)
	}
}

func TestStateThatRedisHasLostIsNotServed(t *testing.T) {
	m := startMini(t, fits)
	b := open(t, newStore(t, m.Addr(), 1), "job", 1)
	ann := statestoretest.Entry(1, "ann", "3")
	commit(t, b, 2, ann)
	b.stop()
	for range 2 { // from the cache, then from Redis
		if got, err := read(b, "ann"); got != "3" || err != nil {
			t.Fatalf("read %q, error %v", got, err)
		}
	}
	m.HSet(keyOf("job", ann), "mark", "1/0/0") // a replica that missed the write took over
	if got, err := read(b, "ann"); err == nil {
		t.Errorf("behind a lost write %q is served", got)
	}
	m.FlushAll()
	if got, err := read(b, "ann"); err == nil {
		t.Errorf("behind a flush %q is served", got)
	}
}

// forgetful is a proxy that closes the connection instead of responding while lose is set.
func forgetful(t *testing.T, to string, lose *atomic.Bool) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	pass := func(from, to net.Conn, answers bool) {
		defer from.Close()
		defer to.Close()
		buf := make([]byte, 64<<10)
		for {
			n, err := from.Read(buf)
			if err != nil || answers && lose.CompareAndSwap(true, false) {
				return
			}
			if _, err := to.Write(buf[:n]); err != nil {
				return
			}
		}
	}
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", to)
			if err != nil {
				_ = client.Close()
				return
			}
			go pass(client, server, false)
			go pass(server, client, true)
		}
	}()
	return l.Addr().String()
}

func TestAWriteWhoseAnswerIsLostIsMadeOnce(t *testing.T) {
	m := startMini(t, fits)
	var lose atomic.Bool
	b := open(t, newStore(t, forgetful(t, m.Addr(), &lose), 0), "job", 1)
	ann := statestoretest.Entry(1, "ann", "3")
	if err := b.Write([]statestore.Entry{ann}); err != nil {
		t.Fatal(err)
	}
	sealed := b.Seal()
	lose.Store(true)
	sealed.Committed(2)
	b.stop()
	if mark := m.HGet(keyOf("job", ann), "mark"); mark != "1/1/2" || lose.Load() {
		t.Errorf("the mark is %q; an answer was lost: %v", mark, !lose.Load())
	}
}

func TestARedisThatReportsNoPolicyIsAccepted(t *testing.T) {
	s := newStore(t, startMini(t, strings.ReplaceAll(fits, "maxmemory_policy:noeviction\r\n", "")).Addr(), 0)
	if err := s.Check(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestARedisThatCannotHoldStateIsRefused(t *testing.T) {
	for _, c := range []struct{ from, to, want string }{
		{"7.0.15", "5.0.14", `its version is "5.0.14"; Weir requires 6.2 or later`},
		{"7.0.15", "6.0.9", `its version is "6.0.9"`},
		{"role:master", "role:slave", "it is a read-only replica; use the primary's address"},
		{"noeviction", "allkeys-lru", "its maxmemory-policy is allkeys-lru, which can evict state; set it to noeviction"},
		{"standalone", "cluster", "it is part of a Redis Cluster; use redis+cluster://host:port"},
		{"standalone", "sentinel", "it is a Sentinel; use redis+sentinel://host:port/NAME"},
	} {
		s := newStore(t, startMini(t, strings.ReplaceAll(fits, c.from, c.to)).Addr(), 0)
		_, opened := s.Open(t.Context(), redis.Task{Job: "job", Attempt: 1, To: 1})
		for _, err := range []error{s.Check(t.Context()), opened} {
			if !errors.Is(err, redis.ErrUnfit) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: error %v, want %s", c.to, err, c.want)
			}
		}
	}
}

func TestKeysOfSomebodyElseAreLeftAlone(t *testing.T) {
	for what, put := range map[string]func(*miniredis.Miniredis, string){
		"a string": func(m *miniredis.Miniredis, key string) { _ = m.Set(key, "mine") },
		"a hash":   func(m *miniredis.Miniredis, key string) { m.HSet(key, "name", "mine") },
	} {
		m := startMini(t, fits)
		put(m, "weir:{job/3}")
		before := m.Dump()
		_, err := newStore(t, m.Addr(), 0).Open(t.Context(), redis.Task{Job: "job", Attempt: 1, From: 3, To: 4})
		if err == nil || m.Dump() != before {
			t.Errorf("%s: error %v, then there is %s", what, err, m.Dump())
		}
		t.Log(err)
	}
}

func TestAWriteWhoseScriptIsNotRunSaysWhy(t *testing.T) {
	for said, want := range map[string]string{
		"ERR Script killed by user with SCRIPT KILL... script: 694a5fe1, on @user_script:1.":         "another client killed a Weir script",
		"BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.":     "another client's script is blocking the server: redis-cli SCRIPT KILL",
		"READONLY You can't write against a read only replica. script: 694a5fe1, on @user_script:9.": "read-only replica",
		"CLUSTERDOWN Hash slot not served": "redis-cli --cluster check",
		// The next one is from Redis 6.2.
		"ERR Error running script: @user_script:9: -READONLY You can't write against a read only replica.": "read-only replica",
	} {
		m := startMini(t, fits)
		b, err := newStore(t, m.Addr(), 0).Open(t.Context(), redis.Task{Job: "job", Attempt: 1, To: statestoretest.Groups})
		if err != nil {
			t.Fatal(err)
		}
		if err := b.Write([]statestore.Entry{statestoretest.Entry(1, "ann", "3")}); err != nil {
			t.Fatal(err)
		}
		b.Seal().Committed(2)
		m.Server().SetPreHook(func(c *server.Peer, _ string, _ ...string) bool {
			c.WriteError(said)
			return true
		})
		if err := b.Run(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v", said, err)
		}
	}
}
