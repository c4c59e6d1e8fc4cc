package integration_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func (c erasing) keepPoint(at string) string {
	c.t.Helper()
	time.Sleep(time.Second) // on the synctest clock
	point, err := c.Jobs.CreateRestorePoint(c.t.Context(), "job", at)
	if err != nil {
		c.t.Fatal(err)
	}
	return fmt.Sprint(point.Checkpoint)
}

func (c erasing) restore(at, records string) jobmanager.RestoreView {
	c.t.Helper()
	view, err := c.Jobs.Restore(c.t.Context(), "job", jobmanager.RestoreRequest{At: at, ErasedRecords: records})
	if err != nil {
		c.t.Fatal(err)
	}
	time.Sleep(time.Second)
	return view
}

func TestARestoreDoesNotBringAnErasedKeyBack(t *testing.T) {
	for _, purge := range []bool{false, true} {
		withPeople(t, 0, func(t *testing.T, c erasing) {
			c.ask("ann", "set "+personal, "200 "+personal)
			c.post("parent", "call t/flow ann wait a", "202")
			before := c.keepPoint("")
			c.Broker.Produce("in", "ann", []byte("set "+personal))
			c.Broker.Produce("in", "bob", []byte("set b"))
			done := c.erase(jobmanager.Erasure{Purge: purge})
			c.erase(jobmanager.Erasure{Keys: []string{"cid"}}) // trims the ledger
			c.ask("ann", "set new", "200 new")
			after, earlier := c.keepPoint(""), []string{before}
			if !purge {
				earlier = append(earlier, fmt.Sprint(done.Checkpoint-1))
			}
			_, err := c.Jobs.RestoreKeys(t.Context(), jobmanager.KeyEdit{Job: "job", Function: personType}, jobmanager.KeySource{At: before, Keys: []string{"ann"}})
			if err != nil {
				t.Fatal(err)
			}
			c.ask("ann", "", "200 new")
			for _, at := range earlier {
				if view := c.restore(at, "skip"); view.Erasures != 2 {
					t.Errorf("the restore reports %d erasures", view.Erasures)
				}
				c.ask("ann", "", "200")
				c.ask("bob", "", "200 b")
				c.post("parent/result", "", "[410=")
			}
			if left := c.holding(personal); purge && len(left) > 0 {
				t.Errorf("the value has returned to %v", left)
			}
			c.restore(after, "")
			c.ask("ann", "", "200 new")
			c.Broker.Produce("in", "ann", []byte("set newer"))
			c.restore(before, "skip")
			c.ask("ann", "", "200 newer")
		})
	}
}

func (c erasing) needsChoice(at string) {
	c.t.Helper()
	_, err := c.Jobs.Restore(c.t.Context(), "job", jobmanager.RestoreRequest{At: at})
	if err == nil || !strings.Contains(err.Error(), "--erased-records") {
		c.t.Errorf("a restore without a choice: %v", err)
	}
}

func TestTheUserChoosesWhetherErasedRecordsAreRead(t *testing.T) {
	withPeople(t, 0, func(t *testing.T, c erasing) {
		before := c.keepPoint("")
		c.Broker.Produce("in", "ann", []byte("pay bob"))
		c.Broker.Produce("in", "ann", nil) // invalid
		c.Broker.Produce("in", "cid", []byte("set c"))
		c.erase(jobmanager.Erasure{})
		c.needsChoice(before)
		c.restore(before, "skip")
		c.ask("bob", "", "200")
		job, err := c.Jobs.Job(t.Context(), "job")
		if err != nil {
			t.Fatal(err)
		}
		if got := job.Totals.Ingresses["in"]; got.Skipped != 2 || got.Delivered != 1 || got.DeadLettered != 0 {
			t.Errorf("totals %+v", got)
		}
		c.restore(before, "read")
		c.ask("bob", "", "200 paid")
	})
}

func TestErasedRecordsAreSkippedForANamedHandler(t *testing.T) {
	withPeople(t, 0, func(t *testing.T, c erasing) {
		job := c.job("v1", "t/person")
		specs := job.Modules[0].Description.Functions
		specs[len(specs)-1].Handlers = []functions.HandlerSpec{{Name: "set", Access: "write"}}
		job.Ingresses[0].Topics[0].Handlers = map[string]string{"t/person": "set"}
		c.Deploy(job)
		before := c.keepPoint("")
		c.Broker.Produce("in", "ann", []byte("set a"))
		c.Broker.Produce("in", "bob", []byte("set b"))
		c.erase(jobmanager.Erasure{})
		c.restore(before, "skip")
		c.ask("ann", "", "200")
		c.ask("bob", "", "200 b")
	})
}

func TestErasedRecordsAreSkippedAfterTheIngressChanges(t *testing.T) {
	for _, change := range []string{"renamed", "removed"} {
		t.Run(change, func(t *testing.T) {
			withPeople(t, 0, func(t *testing.T, c erasing) {
				before, job := c.keepPoint(""), c.job("v1", "t/person")
				if change == "renamed" {
					job.Ingresses[0].ID = "other"
					c.Deploy(job)
				}
				c.Broker.Produce("in", "ann", []byte("set "+personal))
				time.Sleep(time.Second)
				if change == "removed" {
					c.Deploy(c.job("v1"))
				}
				c.ask("ann", "", "200 "+personal)
				c.erase(jobmanager.Erasure{Function: personType})
				c.needsChoice(before)
				if view := c.restore(before, "skip"); view.Reread["in"] != 1 {
					t.Errorf("reads again %v", view.Reread)
				}
				c.ask("ann", "", "200")
			})
		})
	}
}

func TestAnErasedRequestDoesNotRunAgainAfterARestore(t *testing.T) {
	withPeople(t, 0, func(t *testing.T, c erasing) {
		before, hook := c.keepPoint(""), "ann/"+router.WebhookPrefix
		c.ask("ann/1", "set a", "200 a")
		c.ask(hook+"1", "set a", "200 a")
		c.post("ann", "wait a", "202")
		c.erase(jobmanager.Erasure{Purge: true})
		c.ask(hook+"2", "set new", "202")
		c.restore(before, "")
		c.ask("ann/1", "set a", "410")
		c.ask(hook+"1", "set a", "202")
		c.post("ann", "wait a", "409 workflow-cancelled")
		c.ask("ann", "", "200")
		c.ask(hook+"2", "set new", "200 new")
	})
}

func TestAKeyStaysErasedWhileASavepointHasIt(t *testing.T) {
	withPeople(t, 0, func(t *testing.T, c erasing) {
		c.ask("ann", "set a", "200 a")
		saveAsGood(t, c.Cluster)
		for _, key := range []string{"ann", "x", "y"} {
			c.erase(jobmanager.Erasure{Keys: []string{key}, Purge: true})
			if got := mustRestoreKeys(t, c.Cluster, personType, "good", "ann"); got.Keys != 0 {
				t.Fatalf("after the purge of %s: %+v", key, got)
			}
		}
	})
}
