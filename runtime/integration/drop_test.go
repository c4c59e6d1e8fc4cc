package integration_test

import (
	"strconv"
	"testing"

	"github.com/weir-run/weir/runtime/runtimetest"
)

// summed is the bank without all but one of its states: that one, and another that it had before as a string.
func summed(states ...string) runtimetest.Module {
	return runtimetest.Module{{Type: "t/account", States: states, Run: func(c *runtimetest.Call) error {
		c.Reply(strconv.AppendInt(nil, c.Int(len(states)-1), 10))
		return nil
	}}}
}

func TestARemovedStateIsDroppedByNameAndItsNameIsFree(t *testing.T) {
	onEveryBackend(t, bank, dropsByName)
}

func dropsByName(t *testing.T, b *backed) {
	c := b.Cluster
	c.Modules["v2"], c.Modules["v3"] = summed("sum:int64"), summed("sum:int64", "name:int64")
	c.Deploy(c.Job("job", "v1", 2))
	for n := range 50 {
		c.Call("t/account", strconv.Itoa(n), "1")
		c.Call("t/visitor", strconv.Itoa(n), "")
	}
	_, err := c.Jobs.DropState(t.Context(), "job", account, "raw", "ann")
	refused(t, err, "state-in-use", `version 1 declares state "raw" of t/account`)
	_, err = c.Jobs.DropState(t.Context(), "job", account, "none", "ann")
	refused(t, err, "unknown-state", `job job has never declared state "none" of t/account`)

	c.Deploy(c.Job("job", "v2", 2))
	for _, want := range []int{50, 0} { // asked for again, it finds nothing more
		if got, err := c.Jobs.DropState(t.Context(), "job", account, "name", "ann"); err != nil || got.Values != want {
			t.Errorf("%+v %v, want %d values", got, err, want)
		}
	}
	if got, err := c.Jobs.DropState(t.Context(), "job", visitor, "seen", "ann"); err != nil || got.Values != 50 {
		t.Errorf("state of a function that is gone: %+v %v", got, err)
	}
	c.Crash()
	c.Start()
	running(t, c, "job")
	counts, err := c.Jobs.CountState(t.Context(), "job", "")
	if err != nil || counts.Functions[0].Keys != 50 || counts.Functions[0].Values != 150 || counts.Functions[1].Values != 0 {
		t.Errorf("left: %+v %v", counts, err)
	}

	c.Deploy(c.Job("job", "v3", 2))
	if got := c.Call("t/account", "7", ""); string(got.Body) != "0" {
		t.Errorf("a state of the old name and another type is %s", got.Body)
	}
	if view, err := c.Jobs.Rollback(t.Context(), "job"); err != nil || view.Version != 2 {
		t.Errorf("%+v %v", view, err)
	}
	_, err = c.Jobs.Rollback(t.Context(), "job")
	refused(t, err, "state-incompatible", `state "name" of t/account is int64`, `and string in version 1`)
	c.Stop()
}
