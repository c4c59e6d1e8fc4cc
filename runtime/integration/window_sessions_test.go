package integration_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

var sessionsOf10 = abi.Windows{Kind: abi.WindowSession, Size: 10}

// mergingSessions returns a job whose session function has a merge handler.
func (j *windowJob) mergingSessions() *functions.Job {
	job := j.spec(sessionsOf10)
	sum := &job.Modules[0].Description.Functions[1]
	sum.Handlers = append(sum.Handlers, functions.HandlerSpec{Name: abi.HandlerMerge, Access: abi.AccessInternal})
	return job
}

// deployChainedWindows is deployWindows, but each firing also sends 1 to tumbling windows of 10 ms,
// with the key "next".
func deployChainedWindows(t *testing.T, w abi.Windows, fails func(handler string) bool) *windowJob {
	module := append(windowSums(fails), windowSums(nil)[1])
	run := module[1].Run
	module[2].Type, module[1].Run = "t/next", func(c *runtimetest.Call) error {
		err := run(c)
		if err == nil && string(abi.PseudoHeader(c.Ext, abi.HeaderHandler)) == abi.HandlerFire {
			c.Send("t/next", "next", []byte("1"))
		}
		return err
	}
	j := &windowJob{Cluster: start(t, module), t: t}
	job := j.spec(w)
	sum, next := &job.Modules[0].Description.Functions[1], &job.Modules[0].Description.Functions[2]
	next.Handlers, next.EventTime = sum.Handlers, sum.EventTime
	next.States[0].Windows = &abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10}
	j.Deploy(job)
	return j
}

func TestASessionWaitsForItsEndAndHoldsTheNextWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := deployChainedWindows(t, sessionsOf10, nil)
		j.send("k", "10 1")
		j.send("l", "10 4")
		j.watermark(19)
		j.expect()
		j.send("k", "20 2")
		j.watermark(30)
		j.expect("l 10-20/0 4", "k 10-30/0 3", "next 10-20/0 1", "next 20-30/0 1")
		j.finish()
	})
}

func TestBridgedSessionsKeepOneAccumulator(t *testing.T) {
	onEveryBackend(t, windowSums(nil), func(t *testing.T, c *backed) {
		j := &windowJob{Cluster: c.Cluster, t: t}
		j.Deploy(j.mergingSessions())
		for _, n := range rand.New(rand.NewPCG(1, 2)).Perm(100) {
			j.send("k", fmt.Sprint(1000+10*n, " 1"))
		}
		j.expect()
		if got, want := j.windows("k"), `[{"start":"1970-01-01T00:00:01Z","end":"1970-01-01T00:00:02Z","accumulator":100}]`; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		j.watermark(2000)
		j.expect("k 1000-2000/0 100")
		j.finish()
	})
}

func TestAFailedSessionMergeLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &windowJob{Cluster: start(t, windowSums(func(handler string) bool { return handler == abi.HandlerMerge })), t: t}
		j.Deploy(j.mergingSessions())
		j.send("k", "10 1", "30 2", "20 4")
		j.watermark(40)
		if j.expect("k 10-40/0 7"); j.Broker.Count("dead") != 0 {
			t.Error("the merge became a dead letter")
		}
		j.finish()
	})
}

// The savepoints were taken after the first six records, the first by release 0aea85b1. All but the
// last have a pane for each gap.
func TestSessionsOfStoredSavepointsAreRestored(t *testing.T) {
	forKeyGroups(t, func(t *testing.T, groups int) {
		for _, name := range []string{"sessions", "session-panes", "wide-sessions"} {
			synctest.Test(t, func(t *testing.T) {
				j := &windowJob{Cluster: start(t, windowSums(nil)), t: t}
				j.send("a", "15 1", "25 2", "33 4", "70 8", "78 16", "85 32", "95 64")
				bringSavepoint(t, j.Cluster, "testdata/savepoint-v1-"+name)
				from(t, j.Cluster, withKeyGroups(j.mergingSessions(), groups), "moved")
				j.watermark(42)
				j.expect()
				j.watermark(43)
				if j.expect("a 15-43/0 7"); strings.Count(j.windows("a"), "accumulator") != 1 {
					t.Errorf("%s: the continued session has several accumulators: %s", name, j.windows("a"))
				}
				j.watermark(105)
				j.expect("a 70-105/0 120")
				j.finish()
			})
		}
	})
}
