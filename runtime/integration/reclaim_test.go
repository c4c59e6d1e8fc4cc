package integration_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore"
)

// keeper keeps a message for a minute as a value and in a map, and a number for ever.
var keeper = runtimetest.Module{{
	Type: "t/keep", States: []string{"value", "count", "map:map[string]string"},
	Expires: map[string]*functions.Expiry{"value": {After: functions.AfterWrite, Millis: 60_000}, "map": {After: functions.AfterWrite, Millis: 60_000}},
	Run: func(c *runtimetest.Call) error {
		c.Reply(fmt.Appendf(nil, "%d %s", c.Int(1), c.States[0]))
		c.Set(0, c.Value)
		c.SetInt(1, c.Int(1)+1)
		c.SetEntry(0, "entry", c.Value)
		return nil
	},
}}

// inRedis is how many entries the key groups have there.
func (c *backed) inRedis(t *testing.T) (n int64) {
	for _, key := range c.redis.Keys() {
		fields, err := c.redis.HKeys(key)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(key, "/") {
			n += int64(len(fields) - 1) // the mark is none
		}
	}
	return n
}

func TestAJobWithoutMessagesGivesBackWhatHasExpiredAndMakesNoCheckpoint(t *testing.T) {
	onEveryBackend(t, keeper, func(t *testing.T, c *backed) {
		const keys = 100
		holds := func(want int64) {
			t.Helper()
			if job, err := c.Jobs.Job(t.Context(), "job"); err != nil || job.Keys != want {
				t.Fatalf("%d keys, error %v; want %d", job.Keys, err, want)
			}
			if got := c.inRedis(t); c.Backend == functions.RedisState && got != want {
				t.Fatalf("Redis has %d entries, want %d", got, want)
			}
		}
		c.Deploy(c.Job("job", "v1", 2, "t/keep"))
		for _, befall := range []func(){func() {}, func() { scale(t, c.Cluster, 3) }} { // tasks that begin with it, and never write
			for key := range keys {
				c.Broker.Produce("in", fmt.Sprint(key), make([]byte, 1000))
			}
			time.Sleep(quiet)
			befall()
			time.Sleep(50 * time.Second)
			holds(4 * keys)
			before := checkpointOf(t, c.Cluster)
			time.Sleep(5 * time.Minute)
			holds(keys)
			if after := checkpointOf(t, c.Cluster); after != before {
				t.Errorf("checkpoint %s has followed %s", after, before)
			}
		}
		for _, want := range []string{"2 ", "3 again"} {
			if got := string(c.Call("t/keep", "7", "again").Body); got != want {
				t.Errorf("a call finds %q, want %q", got, want)
			}
		}
	})
}

func TestAnIdleTaskLooksForWhatHasExpiredSeldomAndOnlyWhileItHasSuch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var writes atomic.Int64
		c := wired(t, keeper, watchState(func([]statestore.Entry) error { writes.Add(1); return nil }))
		looks := func(least, most int64) {
			t.Helper()
			before := writes.Load()
			time.Sleep(10 * time.Minute)
			if got := writes.Load() - before; got < least || got > most {
				t.Errorf("%d looks in ten minutes, want %d to %d", got, least, most)
			}
		}
		c.Deploy(c.Job("job", "v1", 1))
		looks(0, 0)
		c.Call("t/keep", "ann", "1")
		looks(1, 30)
		looks(0, 0)
		c.CallWith("t/keep", "ann", "1", functions.AppendExt(nil, functions.TagIdempotency, []byte("once"))) // its answer stays for a day
		looks(60, 80)
	})
}
