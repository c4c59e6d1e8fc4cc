package integration_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/internal/shared/replayplan"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

var copies = map[string]func(*replayer){"savepoint": (*replayer).move, "backup": (*replayer).recover}

// move replaces the job with one from its savepoint.
func (r *replayer) move() {
	r.t.Helper()
	moved(r.t, r.Cluster, r.job, "move")
	time.Sleep(10 * time.Second)
}

// recover replaces the installation with one from its backup. The job's module must be digestOf("flow").
func (r *replayer) recover() {
	r.t.Helper()
	backups, modules := &checkpoint.MemoryStorage{}, &moduleBytes{}
	r.ok(nil, modules.Store(r.t.Context(), []byte("flow")))
	r.ConfigureJobs = func(c *jobmanager.Config) {
		c.Modules = modules
		c.Backups = backup.Config{Storage: "memory", Open: func(context.Context, string, bool) (checkpoint.Storage, func() error, error) {
			return backups, func() error { return nil }, nil
		}}
	}
	r.crash()
	r.ok(r.Jobs.Backups().Create(r.t.Context(), "", "nightly"))
	r.Crash()
	next := runtimetest.New(r.t, r.Broker)
	next.Modules, next.Inline, next.Log, next.Configure, next.ConfigureJobs = r.Modules, r.Inline, r.Log, r.Configure, r.ConfigureJobs
	r.Cluster = next
	r.Start()
	r.Ready()
	r.ok(r.Jobs.Backups().Restore(r.t.Context(), "", "nightly", backup.Selection{}))
	r.ok(r.Jobs.Backups().Confirm(r.t.Context(), "job", backup.Confirmation{OriginalGone: true}))
	time.Sleep(10 * time.Second)
}

// The run fails after "b" at first, so only "c" is new. A job from a savepoint cannot rely on that.
func TestACopyOfAJobWithHeldCallsLosesNoNewOutput(t *testing.T) {
	for name, replace := range copies {
		t.Run(name, func(t *testing.T) {
			var fixed atomic.Bool
			pastTest(t, func(run *guests.Run) {
				publishAt(run, "a", pay(run))
				publishAt(run, "b", run.Do(guests.Sleep(30_000)))
				run.Do(guests.Sleep(10_000))
				if !fixed.Load() {
					run.Do(guests.Command(abi.RecordFail, "", "", ""))
				}
				publish(run, "c")
			}, func(r *replayer) {
				fixed.Store(false)
				r.play()
				r.published("a20b50")
				fixed.Store(true)
				r.undo()
				r.holds("bob:forgotten")
				replace(r)
				r.completeAll()
				r.has("bob", "a20b50c")
				r.published(map[string]string{"backup": "a20b50c", "savepoint": "a20b50a20b50c"}[name])
			})
		})
	}
}

func TestACopyOfAJobWithHeldCallsKeepsTheOrderAndTimesOfItsRuns(t *testing.T) {
	payment := guests.Command(abi.RecordRequest, "pay", "/", "")
	for name, replace := range copies {
		t.Run(name, func(t *testing.T) {
			pastTest(t, withHandler(payment, guests.Call("t/flow", "child", ""), guests.Sleep(60_000)), func(r *replayer) {
				const want = "g10r20g50r70g90r130"
				r.play(10, 50, 90)
				r.has("bob", want)
				r.undo()
				time.Sleep(5 * time.Minute)
				replace(r)
				r.completeAll()
				r.has("bob", want)
				r.published(want)
			})
		})
	}
}

// The second call was pending at the restore, and a job from a savepoint gives it another key.
func TestAJobFromASavepointPublishesAllOutputIfWorkWasUnfinished(t *testing.T) {
	deadlineTest(t, func(r *replayer) {
		r.Modules["chain"] = chainDiary()
		r.deploy("chain", 2)
		r.point = r.keep()
		r.latency.Store(int64(30 * time.Second))
		r.write("bob", "call")
		time.Sleep(40 * time.Second)
		r.published("r")
		r.undo()
		r.move()
		for range 2 {
			time.Sleep(time.Minute)
			r.decide("bob", replayplan.Complete)
		}
		r.has("bob", "cc")
		r.published("rcc")
	})
}
