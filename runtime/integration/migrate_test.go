package integration_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

var (
	// numbered has a number, and worded the text that it makes of what numbered has left.
	numbered = runtimetest.Module{{Type: "t/account", States: []string{"n:int64"}, Run: func(c *runtimetest.Call) error {
		c.SetInt(0, c.Int(0)+1)
		c.Reply(strconv.AppendInt(nil, c.Int(0), 10))
		return nil
	}}, ballast}
	worded = runtimetest.Module{{Type: "t/account", States: []string{"n:string", "n:int64:int64"}, Run: func(c *runtimetest.Call) error {
		if c.States[1] != nil {
			c.Set(0, fmt.Appendf(nil, "n%d", c.Int(1)))
			c.Set(1, nil)
		}
		c.Reply(c.States[0])
		return nil
	}}, ballast}
)

func TestAStateTakesOverWhatItWasWithAnotherType(t *testing.T) {
	onEveryBackend(t, numbered, takesOver)
}

func takesOver(t *testing.T, c *backed) {
	c.Modules["v2"] = worded
	c.Deploy(c.Job("job", "v1", 2))
	c.Call("t/account", "ann", "")
	c.Call("t/account", "bob", "")
	c.Call("t/account", "bob", "")
	if _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "before"); err != nil {
		t.Fatal(err)
	}
	c.Deploy(c.Job("job", "v2", 2))
	c.evict("ann", "bob")
	c.isOnItsBackend(t, numberOf("ann", 1), numberOf("bob", 2))
	if got := c.Call("t/account", "ann", ""); string(got.Body) != "n1" {
		t.Fatalf("ann: %+v", got)
	}
	c.Crash()
	c.Start()
	running(t, c.Cluster, "job")
	for key, want := range map[string]string{"ann": "n1", "bob": "n2", "eve": ""} {
		if got := c.Call("t/account", key, ""); string(got.Body) != want {
			t.Errorf("%s: %+v", key, got)
		}
	}
	const before = `[{"name":"n","type":"string","present":false},{"name":"n:int64","type":"int64","present":true,"value":1}]`
	if got := shown(t, c.Cluster, account, "ann", jobmanager.StateRead{At: "before"}); got != before {
		t.Errorf("ann in the savepoint: %s", got)
	}
	var moved []string
	err := c.Jobs.DiffState(t.Context(), "job", "before", strconv.FormatUint(c.Call("t/account", "ann", "").Epoch, 10), func(d jobmanager.ValueDiff) bool {
		if d.Function != ballast.Type {
			moved = append(moved, fmt.Sprintf("%s %s: %v, %v", d.Key, d.State, d.Before, d.After))
		}
		return true
	})
	slices.Sort(moved)
	if want := []string{"ann n: <nil>, n1", "ann n:int64: 1, <nil>", "bob n: <nil>, n2", "bob n:int64: 2, <nil>"}; err != nil || !slices.Equal(moved, want) {
		t.Errorf("%q %v", moved, err)
	}
	edit(t, c.Cluster, account, "bob", jobmanager.StateEdit{State: "n", Delete: true})
	if got := c.Call("t/account", "bob", ""); string(got.Body) != "" {
		t.Errorf("a deleted state is back: %+v", got)
	}
	_, err = c.Jobs.Rollback(t.Context(), "job")
	refused(t, err, "state-incompatible", `state "n" of t/account is string in version 2 and int64 in version 1`)
	c.Stop()
}

func TestStateOfAllKeysIsMigratedAtOnce(t *testing.T) {
	onEveryBackend(t, numbered, migratedAtOnce)
}

func migratedAtOnce(t *testing.T, c *backed) {
	moving := worded[0]
	moving.Moves = []string{"n:int64"}
	moving.Run = func(call *runtimetest.Call) error {
		if call.Key == "13" && call.States[1] != nil {
			return errors.New("no luck")
		}
		if call.Kind == functions.KindMigrate {
			if call.States[1] != nil {
				call.Set(0, fmt.Appendf(nil, "n%d", call.Int(1)))
				call.Set(1, nil)
			}
			return nil
		}
		return worded[0].Run(call)
	}
	c.Modules["v2"] = runtimetest.Module{moving, ballast}
	c.Deploy(c.Job("job", "v1", 2))
	for n := range 40 {
		c.Call("t/account", strconv.Itoa(n), "")
	}
	_, err := c.Jobs.MigrateState(t.Context(), "job", account, "ann")
	refused(t, err, "nothing-to-migrate", "version 1 of job job declares no state of t/account with weir.Migrate")
	_, err = c.Jobs.MigrateState(t.Context(), "job", visitor, "ann")
	refused(t, err, "unknown-function", "job job has no function t/visitor")
	c.Deploy(c.Job("job", "v2", 2))
	c.evict(kindsKeys...)
	c.isOnItsBackend(t, numberOf("7", 1), numberOf("20", 1), numberOf("39", 1))
	c.Call("t/account", "7", "")
	for _, want := range []jobmanager.MigratedState{{Function: "t/account", Keys: 38, Left: 1}, {Function: "t/account", Left: 1}} {
		if got, err := c.Jobs.MigrateState(t.Context(), "job", account, "ann"); err != nil || got != want {
			t.Errorf("%+v %v, want %+v", got, err, want)
		}
	}
	c.Crash()
	c.Start()
	running(t, c.Cluster, "job")
	const after = `[{"name":"n","type":"string","present":true,"value":"n1"},{"name":"n:int64","type":"int64","present":false}]`
	for n := range 40 {
		key := strconv.Itoa(n)
		if got := shown(t, c.Cluster, account, key, jobmanager.StateRead{Committed: true}); got != after && key != "13" {
			t.Errorf("key %s has %s", key, got)
		}
	}
	if events, err := c.Jobs.Events(t.Context(), "job", 0, false); err != nil || !slices.ContainsFunc(events, func(e jobmanager.Event) bool {
		return e.Kind == "state-migrated" && e.Detail == "all keys of t/account, requested by ann"
	}) {
		t.Errorf("events %+v %v", events, err)
	}
	c.Stop()
}

func TestAMigrationThatMeetsAnotherVersionIsNoCall(t *testing.T) {
	c := start(t, numbered)
	waiting, after := worded[0], worded[0]
	waiting.Moves = []string{"n:int64"}
	waiting.Run = func(call *runtimetest.Call) error { return errors.New("later") }
	var calls atomic.Int32
	after.Run = func(call *runtimetest.Call) error {
		calls.Add(1)
		return nil
	}
	c.Modules["v2"], c.Modules["v3"] = runtimetest.Module{waiting}, runtimetest.Module{after}
	c.Deploy(c.Job("job", "v1", 1))
	c.Call("t/account", "ann", "")
	job := c.Job("job", "v2", 1, "t/account")
	job.Modules[0].Retry = functions.Retry{Attempts: 100, Backoff: 2 * time.Second, MaxBackoff: 2 * time.Second}
	c.Deploy(job)
	c.Broker.Produce("in", "ann", []byte("1"))
	for view, _ := c.Jobs.Job(t.Context(), "job"); view.In == 0; view, _ = c.Jobs.Job(t.Context(), "job") {
		time.Sleep(time.Millisecond)
	}
	if got, err := c.Jobs.MigrateState(t.Context(), "job", account, "ann"); err != nil || got.Left != 1 {
		t.Fatalf("%+v %v", got, err)
	}
	next := c.Job("job", "v3", 1, "t/account")
	c.Deploy(next)
	c.Call("t/account", "ann", "") // behind what waits for the key
	if got := calls.Load(); got != 2 {
		t.Errorf("%d calls, want the record and the request", got)
	}
	c.Stop()
}
