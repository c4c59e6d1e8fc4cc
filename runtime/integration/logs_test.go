package integration_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func TestLogsOutliveAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runtimetest.New(t, runtimetest.NewBroker(1, "out", "dead"))
		c.Log = io.Discard
		c.Modules["m"] = runtimetest.Module{{Type: "t/f", Run: func(*runtimetest.Call) error { return errors.New("bad (main.go:7)") }}}
		c.Start()
		c.Ready()
		c.Deploy(c.Job("job", "m", 1))
		var want []string
		fail := func(key string) {
			c.Call("t/f", key, "")
			want = append(want, "error t/f "+key+" main.go:7 failed, dead letter: bad (main.go:7)")
		}
		check := func() {
			t.Helper()
			var got []string
			err := c.Jobs.Logs(t.Context(), "job", false, func(l jobmanager.LogLine) bool {
				got = append(got, fmt.Sprintf("%s %s %s %s %s", l.Level, l.Function, l.Key, l.Source, l.Text))
				return true
			})
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("got %q, %v; want %q", got, err, want)
			}
		}
		fail("read")
		check()
		fail("unread")
		if _, err := c.Jobs.Pause(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		check()
		if _, err := c.Jobs.Resume(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		fail("resumed")
		check()
	})
}
