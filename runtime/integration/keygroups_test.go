package integration_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

func withKeyGroups(job *functions.Job, groups int) *functions.Job {
	job.KeyGroups = groups
	return job
}

// forKeyGroups runs a test with the key groups of the stored savepoints, with fewer, and with more.
func forKeyGroups(t *testing.T, test func(t *testing.T, groups int)) {
	for _, groups := range []int{16, 4, 64} {
		t.Run(fmt.Sprint(groups, " key groups"), func(t *testing.T) { test(t, groups) })
	}
}

// operatorPart matches the only part of holdings that depends on the key groups.
var operatorPart = regexp.MustCompile(`operator \[(.*?)\]`)

func expectKeyedHoldings(t *testing.T, c *backed, round int) {
	t.Helper()
	time.Sleep(time.Until(bubbleBegins.Add(time.Duration(round)*roundTime + roundTime/2)))
	for _, key := range kindsKeys {
		got, want := string(c.Call("t/kinds", key, "?").Body), holdingsIn(round, key)
		if operatorPart.ReplaceAllString(got, "") != operatorPart.ReplaceAllString(want, "") {
			t.Fatalf("round %d: %s has\n%s, want\n%s", round, key, got, want)
		}
	}
}

func TestKeyGroupsChangeWithEveryKindOfState(t *testing.T) {
	onEveryBackend(t, everyKind, func(t *testing.T, c *backed) {
		for round := range goldenRound + 1 {
			beginRound(c, round)
		}
		bringSavepoint(t, c.Cluster, "testdata/savepoint-v1-kinds")
		from(t, c.Cluster, withKeyGroups(c.Job("job", "v1", 20, "t/kinds"), 64), "moved")
		round := goldenRound
		for _, groups := range []int{2, 32, 1} {
			expectKeyedHoldings(t, c, round)
			round++
			beginRound(c, round)
			moved(t, c.Cluster, withKeyGroups(c.Job("job", "v1", min(groups, 3), "t/kinds"), groups), fmt.Sprint("to-", groups))
		}
		expectKeyedHoldings(t, c, round)
		items := operatorPart.FindStringSubmatch(string(c.Call("t/kinds", "ann", "?").Body))[1]
		if got, want := len(strings.Fields(items)), (round+1)*len(kindsKeys); got != want {
			t.Errorf("the only operator list has %d items, want %d", got, want)
		}
		if _, err := c.Jobs.VerifySavepoint(t.Context(), "moved"); err != nil {
			t.Error(err)
		}
	})
}

func TestKeyGroupsChangeWithDeadLetters(t *testing.T) {
	for _, place := range []string{"topic", "stored"} {
		synctest.Test(t, func(t *testing.T) {
			j := startLetters(t)
			job := func(groups int) *functions.Job {
				if place == "stored" {
					return withKeyGroups(j.withoutKafka(min(groups, 5)), groups)
				}
				return withKeyGroups(j.Job("job", "v1", min(groups, 5)), groups)
			}
			j.Deploy(job(16))
			j.Call("t/fan", "k", "16")
			original := j.expect(16, 16)
			for n, groups := range []int{2, 8, 64, 1} {
				name := fmt.Sprint("to-", groups)
				j.recreate(name, job(groups), name)
				j.crash()
				j.expect(16-n, 16-n)
				j.delete(3, original[n].ID, original[n+5].ID, original[n+10].ID)
				j.Call("t/fan", name, "2")
			}
			j.expect(12, 12)
			j.fixed.Store(true)
			j.redrive(jobmanager.RedriveView{Redriven: 12})
			j.delete(0)
			j.expect(0, 0)
		})
	}
}

func TestKeyGroupsChangeWithKeptFirings(t *testing.T) {
	for _, groups := range []int{2, 1024} {
		synctest.Test(t, func(t *testing.T) {
			j := startLetters(t)
			j.Modules["v1"] = windowSums(func(handler string) bool { return handler == abi.HandlerFire })
			windows := abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10, Full: true}
			w := deployWindows(t, j.Cluster, windows)
			w.send("large", slices.Repeat([]string{"5 " + strings.Repeat("0", 100_000)}, 6)...)
			for i := range 16 { // to every partition
				w.send(fmt.Sprint(i), "100000")
			}
			j.expect(1, 1)
			j.redrive(jobmanager.RedriveView{Redriven: 1, Failed: 1})
			next := withKeyGroups(w.spec(windows), groups)
			next.Parallelism = 2
			j.recreate("s", next, "s")
			if l := j.expect(1, 1)[0]; l.Redriven == nil || l.Redriven.Times != 1 {
				t.Errorf("letter %s has lost its redrive: %+v", l.ID, l.Redriven)
			}
			j.delete(1)
			if after := stateAfter(t, j.Cluster, time.Second, "job", jobmanager.Running); after.Keys != 1 || after.DeadLetters != 0 { // the response to the redrive stays
				t.Errorf("%d key groups: %d state entries and %d letters are left", groups, after.Keys, after.DeadLetters)
			}
		})
	}
}

// announcer counts a key's calls, and broadcasts the body of each.
var announcer = runtimetest.Module{{Type: "t/tally", States: []string{"n:int64", "all:broadcast[string]string"}, Run: func(c *runtimetest.Call) error {
	c.SetInt(0, c.Int(0)+1)
	c.SetEntry(0, "last", c.Value)
	c.Reply(fmt.Append(nil, c.Int(0)))
	return nil
}}}

func expectTallies(t *testing.T, c *runtimetest.Cluster, want string) {
	t.Helper()
	for _, key := range kindsKeys {
		if got := c.Call("t/tally", key, "x"); string(got.Body) != want {
			t.Fatalf("%s: %q, %v; want %s", key, got.Body, got.Problem, want)
		}
	}
}

// savedTally returns a cluster without jobs, whose savepoint "s" has 5,000 bytes of broadcast state.
func savedTally(t *testing.T) *runtimetest.Cluster {
	c := start(t, announcer)
	c.Deploy(c.Job("job", "v1", 2))
	expectTallies(t, c, "1")
	c.Call("t/tally", "large", strings.Repeat("x", 4996))
	time.Sleep(time.Second)
	if _, err := c.Jobs.StopWithSavepoint(t.Context(), "job", "s"); errors.Join(err, c.Jobs.Delete(t.Context(), "job")) != nil {
		t.Fatal("cannot save and delete the job", err)
	}
	return c
}

func TestKeyGroupsChangeDespiteInterruptions(t *testing.T) {
	for _, interruption := range []string{"storage error", "crash", "pause", "delete"} {
		t.Run(interruption, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := savedTally(t)
				var hit atomic.Bool
				c.Fault(func(step, name string) (err error) {
					if step == "sync" && strings.HasSuffix(name, "-state") && !hit.Swap(true) {
						if time.Sleep(time.Minute); interruption != "pause" {
							err = errors.New("disk full")
						}
					}
					return err
				})
				job := withKeyGroups(c.Job("job", "v1", 3), 64)
				view, err := c.Jobs.Deploy(t.Context(), job, jobmanager.DeployOptions{Savepoint: "s"})
				if err != nil || !strings.Contains(view.Waiting, "from 16 to 64 key groups") {
					t.Fatalf("%+v, %v", view, err)
				}
				refused(t, c.Jobs.DeleteSavepoint(t.Context(), "s"), "savepoint-in-use")
				switch interruption {
				case "crash":
					c.Crash()
					c.Start()
				case "pause":
					_, _ = c.Jobs.Pause(t.Context(), "job")
					stateAfter(t, c, time.Minute, "job", jobmanager.Suspended)
					_, err = c.Jobs.Resume(t.Context(), "job")
				case "delete":
					err = c.Jobs.Delete(t.Context(), "job")
					if left, _ := c.Storage.List(t.Context(), "jobs/"); len(left) > 0 {
						t.Errorf("the deleted job left %v", left)
					}
					from(t, c, job, "s")
				}
				if err != nil {
					t.Fatal(err)
				}
				stateAfter(t, c, time.Minute, "job", jobmanager.Running)
				expectTallies(t, c, "2")
				c.Stop()
			})
		})
	}
}

func TestKeyGroupsChangeOnlyThroughASavepoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := savedTally(t)
		deploy := func(groups int, savepoint string) error {
			_, err := c.Jobs.Deploy(t.Context(), withKeyGroups(c.Job("job", "v1", 2), groups), jobmanager.DeployOptions{Savepoint: savepoint})
			return err
		}
		refused(t, deploy(functions.MaxKeyGroups, "s"), "state-incompatible", "has 5000 bytes", "at most 16384")
		from(t, c, withKeyGroups(c.Job("job", "v1", 2), 64), "s")
		refused(t, deploy(16, ""), "state-incompatible", "weir deploy --savepoint")
		_, err := c.Jobs.Rollback(t.Context(), "job")
		refused(t, err, "no-older-version", "savepoint s")
		refused(t, c.Jobs.DiffState(t.Context(), "job", "s", "", nil), "state-incompatible", "16 key groups")
		if err := c.Jobs.DeleteSavepoint(t.Context(), "s"); err != nil {
			t.Errorf("the job has its own copy: %v", err)
		}
		scale(t, c, 17)
		expectTallies(t, c, "2")
		c.Stop()
	})
}

func TestUpgradeOfARestoredJobNamesTheRunningVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := savedTally(t)
		from(t, c, c.Job("job", "v1", 2), "s")
		job := c.Job("job", "v1", 2)
		d := *job.Modules[0].Description
		d.Functions = append([]functions.FunctionSpec(nil), d.Functions...)
		for i, f := range d.Functions {
			if len(f.States) > 0 {
				d.Functions[i].States = []functions.StateSpec{{Name: f.States[0].Name, Type: "other"}}
			}
		}
		job.Modules[0].Description = &d
		_, err := c.Jobs.Deploy(t.Context(), job, jobmanager.DeployOptions{})
		refused(t, err, "state-incompatible", "version 1 is still running")
		c.Stop()
	})
}
