package integration_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

var session = functions.TypeName{Namespace: "t", Name: "session"}

// sessions has values that go a second after they were written, and 16 s after their last use. "set" writes both; the reply is what the
// function finds.
func sessions(write, use int64) runtimetest.Module {
	return runtimetest.Module{{
		Type: "t/session", States: []string{"code:string", "login:string"},
		Expires: map[string]*functions.Expiry{"code": {After: functions.AfterWrite, Millis: write}, "login": {After: functions.AfterUse, Millis: use}},
		Run: func(c *runtimetest.Call) error {
			switch string(c.Value) {
			case "fail":
				return fmt.Errorf("as told")
			case "set":
				c.Set(0, []byte("7"))
				c.Set(1, []byte("in"))
			case "out":
				c.Set(1, []byte("out"))
			}
			c.Reply(fmt.Appendf(nil, "%s %s", c.States[0], c.States[1]))
			return nil
		},
	}}
}

// calls waits for some ms, calls the function of sessions, and wants its reply.
func calls(t *testing.T, c *runtimetest.Cluster, wait time.Duration, value, want string) {
	t.Helper()
	time.Sleep(wait * time.Millisecond)
	if got := string(c.Call("t/session", "ann", value).Body); got != want {
		t.Errorf("%d ms later %q finds %q, want %q", wait, value, got, want)
	}
}

func TestAValueIsAbsentForEverybodyWhenItsTimeIsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, sessions(1000, 16000))
		c.Deploy(c.Job("job", "v1", 2))
		calls(t, c, 0, "set", "7 in")
		calls(t, c, 999, "", "7 in")
		seen := func(want string, values int64) {
			t.Helper()
			for _, read := range []jobmanager.StateRead{{}, {Committed: true}} {
				if got := shown(t, c, session, "ann", read); got != want {
					t.Errorf("%+v: %s, want %s", read, got, want)
				}
			}
			page, err := c.Jobs.Keys(t.Context(), "job", session, jobmanager.KeyRange{Limit: 10, Values: true})
			if err != nil || len(page.Keys) != 1 || len(page.Keys[0].States) != int(values) {
				t.Errorf("keys %+v, error %v", page.Keys, err)
			}
			counts, err := c.Jobs.CountState(t.Context(), "job", "")
			if err != nil || counts.Functions[0].Values != values {
				t.Errorf("counts %+v, error %v", counts.Functions, err)
			}
		}
		seen(`[{"name":"code","type":"string","present":true,"value":"7"},{"name":"login","type":"string","present":true,"value":"in"}]`, 2)
		time.Sleep(time.Millisecond)
		gone := `[{"name":"code","type":"string","present":false},{"name":"login","type":"string","present":true,"value":"in"}]`
		seen(gone, 1)
		c.Crash()
		c.Start()
		running(t, c, "job")
		seen(gone, 1)
		calls(t, c, 0, "", " in")
		c.Stop()
	})
}

func TestAValueInUseStays(t *testing.T) {
	onEveryBackend(t, sessions(1000, 16000), func(t *testing.T, b *backed) {
		c := b.Cluster
		c.Deploy(c.Job("job", "v1", 1))
		calls(t, c, 0, "set", "7 in")
		for range 5 {
			calls(t, c, 15999, "", " in")
		}
		calls(t, c, 15999, "out", " out")
		calls(t, c, 0, "", " out")
		calls(t, c, 17000, "", " ") // a sixteenth longer than 16 s

		calls(t, c, 0, "set", "7 in")
		calls(t, c, 9000, "fail", "")
		calls(t, c, 8000, "", " ") // a call that fails is no use

		calls(t, c, 0, "set", "7 in")
		if _, err := c.Jobs.EditState(t.Context(), "job", session, "ann", jobmanager.StateEdit{State: "code", Form: jobmanager.FormText, Value: []byte("8")}); err != nil {
			t.Fatal(err)
		}
		calls(t, c, 999, "", "8 in") // an edit is a write
		calls(t, c, 1, "", " in")
		c.Stop()
	})
}

func TestAnotherTimeToLiveCountsFromTheNextWriteOrUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, sessions(1000, 16000))
		c.Modules["v2"] = sessions(5000, 160)
		c.Deploy(c.Job("job", "v1", 1))
		calls(t, c, 0, "set", "7 in")
		c.Deploy(c.Job("job", "v2", 1))
		calls(t, c, 999, "", "7 in")
		calls(t, c, 1, "", " in")
		calls(t, c, 170, "", " ") // used under the second version
		calls(t, c, 0, "set", "7 in")
		calls(t, c, 4999, "", "7 ")
		calls(t, c, 1, "", " ")
		c.Stop()
	})
}
