package integration_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// deployChain deploys two window functions. t/sum forwards the values that contain match to t/next.
func deployChain(t *testing.T, w abi.Windows, match string) *windowJob {
	module := windowSums(nil)
	module = append(module, runtimetest.Function{Type: "t/next", States: module[1].States, Run: func(c *runtimetest.Call) error {
		c.Set(0, []byte("1"))
		return nil
	}})
	module[1].Run = func(c *runtimetest.Call) error {
		if strings.Contains(string(c.Value), match) {
			c.Send("t/next", c.Key, c.Value)
		}
		return module[2].Run(c)
	}
	j := &windowJob{Cluster: start(t, module), t: t}
	w.Kind, w.Size, w.Slide = abi.WindowSliding, 10, 10
	job := j.spec(w)
	all := job.Modules[0].Description.Functions
	all[2].States, all[2].Handlers, all[2].EventTime = slices.Clone(all[1].States), all[1].Handlers, &functions.EventTimeSpec{}
	j.Deploy(job)
	return j
}

// expectLogged checks how many lines of the job's log contain text.
func (j *windowJob) expectLogged(want int, text string) {
	j.t.Helper()
	j.expect()
	var log string
	err := j.Jobs.Logs(j.t.Context(), "job", false, func(l jobmanager.LogLine) bool { log += l.Text + "\n"; return true })
	if err != nil || strings.Count(log, text) != want {
		j.t.Errorf("want %d lines with %q, got error %v and:\n%s", want, text, err, log)
	}
}

func TestDroppedLateMessagesAreLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := deployChain(t, abi.Windows{}, "handled")
		j.watermark(100)
		j.expect()
		j.send("a", "5 handled")
		j.expectLogged(1, "dropped a late message from t/sum: its event time is 1970-01-01T00:00:00.005Z, and the watermark is 1970-01-01T00:00:00.1Z")
		j.expectLogged(1, "dropped")
		j.send("a", "6 x", "7 x")
		j.expectLogged(2, "dropped")
		time.Sleep(time.Minute)
		j.send("a", "8 x")
		j.expectLogged(3, "dropped")
	})
}

func TestRepeatedFiringsThatFeedAWindowAreLogged(t *testing.T) {
	for name, test := range map[string]struct {
		windows  abi.Windows
		match    string
		warnings int
	}{
		"no late firing":     {abi.Windows{Lateness: 1000}, "timing", 0},
		"early firing":       {abi.Windows{Early: 1000}, "timing", 1},
		"single firing":      {abi.Windows{}, "timing", 0},
		"only the last":      {abi.Windows{Early: 1000}, `"timing":0`, 0},
		"forwarded messages": {abi.Windows{Early: 1000, Lateness: 1000}, "sale", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := deployChain(t, test.windows, test.match)
				j.send("a", "5 sale", "15 sale")
				j.expect()
				j.watermark(100)
				j.expectLogged(test.warnings, "t/next may count messages twice")
			})
		})
	}
}
