package integration_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// move recreates the job from a new savepoint.
func (c erasing) move(savepoint string, groups int) {
	c.t.Helper()
	moved(c.t, c.Cluster, withKeyGroups(c.job("v1", "t/person"), groups), savepoint)
	time.Sleep(time.Second) // on the synctest clock
}

// staysErased restores bob and some erased keys from the savepoint "good".
func (c erasing) staysErased(keys ...string) {
	c.t.Helper()
	if got := mustRestoreKeys(c.t, c.Cluster, personType, "good", append(keys, "bob")...); got.Keys != 1 {
		c.t.Errorf("restored %d keys, want only bob", got.Keys)
	}
	for _, key := range keys {
		c.ask(key, "", "200")
	}
	c.ask("bob", "", "200 b")
}

func TestAKeyStaysErasedAfterItsJobMoves(t *testing.T) {
	withPeople(t, 0, func(t *testing.T, c erasing) {
		c.ask("ann", "set "+personal, "200 "+personal)
		c.ask("bob", "set b", "200 b")
		c.ask("cid", "set c", "200 c")
		saveAsGood(t, c.Cluster)
		c.erase(jobmanager.Erasure{Purge: true})
		c.move("first", 16)
		c.staysErased("ann")

		c.erase(jobmanager.Erasure{Keys: []string{"cid"}})
		for i, groups := range []int{64, 4, 16} { // a job can read "good" only with its key groups
			c.move(fmt.Sprint("regrouped-", i), groups)
		}
		c.staysErased("ann", "cid")
	})
}

func TestAKeyStaysErasedWhileItsSavepointIsElsewhere(t *testing.T) {
	for _, move := range []bool{false, true} {
		t.Run(fmt.Sprint("move=", move), func(t *testing.T) {
			withPeople(t, 0, func(t *testing.T, c erasing) {
				c.ask("ann", "set a", "200 a")
				c.ask("bob", "set b", "200 b")
				saveAsGood(t, c.Cluster)
				elsewhere := new(checkpoint.MemoryStorage)
				if _, err := checkpoint.CopySavepoint(t.Context(), c.Storage, elsewhere, "good"); err != nil {
					t.Fatal(err)
				}
				if err := c.Jobs.DeleteSavepoint(t.Context(), "good"); err != nil {
					t.Fatal(err)
				}
				c.erase(jobmanager.Erasure{Purge: !move}) // a purge, like a move, leaves no older checkpoint
				if move {
					c.move("moved", 16)
				}
				c.erase(jobmanager.Erasure{Keys: []string{"cid"}})
				if _, err := checkpoint.CopySavepoint(t.Context(), elsewhere, c.Storage, "good"); err != nil {
					t.Fatal(err)
				}
				c.staysErased("ann")

				c.ask("ann", "set new", "200 new")
				if _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "later"); err != nil {
					t.Fatal(err)
				}
				c.ask("ann", "set wrong", "200 wrong")
				mustRestoreKeys(t, c.Cluster, personType, "later", "ann")
				c.ask("ann", "", "200 new")
			})
		})
	}
}

func TestAMovedJobHasItsOwnCopyOfTheErasures(t *testing.T) {
	withPeople(t, 0, func(t *testing.T, c erasing) {
		c.ask("ann", "set a", "200 a")
		c.ask("bob", "set b", "200 b")
		saveAsGood(t, c.Cluster)
		c.erase(jobmanager.Erasure{})
		c.move("moved", 16)
		names, err := c.Storage.List(t.Context(), "savepoints/moved/erasures-")
		if err != nil || len(names) != 1 {
			t.Fatalf("the savepoint has the erasures %v; error %v", names, err)
		}
		c.Storage.Flip(names[0], 100)
		for range 200 { // enough checkpoints for several sweeps
			c.ask("bob", "set b", "200 b")
		}
		c.staysErased("ann")

		_, err = c.Jobs.Deploy(t.Context(), fork(c.Cluster, "second", 1, "t/person"), jobmanager.DeployOptions{Savepoint: "moved"})
		refused(t, err, "savepoint-damaged", names[0])
	})
}

// stalledIngress delivers no records.
type stalledIngress struct{ router.Ingress }

func (stalledIngress) Poll(int) *router.Fetch { return nil }

func TestAJobThatMovesDuringAReplayContinuesToSkipErasedRecords(t *testing.T) {
	withPeople(t, 0, func(t *testing.T, c erasing) {
		before := c.keepPoint("")
		c.Broker.Produce("in", "ann", []byte("set "+personal))
		c.Broker.Produce("in", "cid", []byte("set c"))
		c.erase(jobmanager.Erasure{})

		var stalled atomic.Bool
		c.Stop()
		c.Configure = func(config *taskmanager.Config) {
			config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
				in, err := c.Broker.Ingress(r)
				if stalled.Load() {
					in = stalledIngress{in}
				}
				return in, err
			}
		}
		c.Start()
		c.Ready()
		stalled.Store(true)
		c.restore(before, "skip")
		c.ask("cid", "", "200")
		stalled.Store(false) // for the next attempt
		c.move("moved", 16)
		c.ask("cid", "", "200 c")
		c.ask("ann", "", "200")
	})
}
