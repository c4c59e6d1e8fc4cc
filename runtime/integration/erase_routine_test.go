package integration_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestErasuresSentTogetherShareARewrite(t *testing.T) {
	for _, purge := range []bool{false, true} {
		withPeople(t, 0, func(t *testing.T, c erasing) {
			results := make([]jobmanager.ErasedKeys, 100)
			for i := 0; i < len(results); i += 2 {
				c.ask(fmt.Sprint(i), "set a", "200 a")
			}
			c.ask("bob", "set b", "200 b")
			var all sync.WaitGroup
			leaves, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			defer cancel()
			all.Go(func() { // it runs the batch, and leaves early
				_, _ = c.Jobs.Erase(leaves, "job", jobmanager.Erasure{Keys: []string{"first"}, Purge: purge})
			})
			for i := range results {
				time.Sleep(time.Millisecond)
				r := jobmanager.Erasure{Keys: []string{fmt.Sprint(i)}, Purge: purge}
				if i%3 == 0 {
					r.Function = personType
				}
				all.Go(func() {
					var err error
					if results[i], err = c.Jobs.Erase(t.Context(), "job", r); err != nil {
						t.Error(err)
					}
				})
			}
			if plan, err := c.Jobs.Erase(t.Context(), "job", jobmanager.Erasure{Keys: []string{"bob"}, Purge: purge, DryRun: true}); err != nil || plan.Checkpoint != 0 {
				t.Errorf("a plan among them: %+v, %v", plan, err)
			}
			all.Wait()
			time.Sleep(time.Second)
			for i, r := range results {
				if r.Checkpoint != results[0].Checkpoint || r.Keys != 1 || r.NotFound != i%2 || r.Removed["values"] != 1-i%2 || r.Purged != purge {
					t.Errorf("erasure %d: %+v", i, r)
				}
				c.ask(fmt.Sprint(i), "", "200")
			}
			c.ask("bob", "", "200 b")
		})
	}
}

func TestAnInvalidListErasesNothing(t *testing.T) {
	withPeople(t, 0, func(t *testing.T, c erasing) {
		c.erase(jobmanager.Erasure{})
		c.ask("ann", "set new", "200 new")
		for want, damage := range map[string]func(*jobmanager.ErasureList){
			"format 1":    func(l *jobmanager.ErasureList) { l.Format++ },
			"another job": func(l *jobmanager.ErasureList) { l.Salt += "x" },
			"erasure 1":   func(l *jobmanager.ErasureList) { l.Erasures[0].Hashes = []byte("short") },
		} {
			list := c.export()
			damage(list)
			if _, err := c.Jobs.Erase(t.Context(), "job", jobmanager.Erasure{List: list}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		if r := c.erase(jobmanager.Erasure{List: c.export(), Keys: []string{}}); r.Keys != 0 || r.Checkpoint != 0 {
			t.Errorf("the job's own list: %+v", r)
		}
		c.ask("ann", "", "200 new")
	})
}

func (c erasing) export() *jobmanager.ErasureList {
	list, err := c.Jobs.Erasures(c.t.Context(), "job")
	if err != nil {
		c.t.Fatal(err)
	}
	return &list
}

func TestAListAppliesToAJobFromAnEarlierSavepoint(t *testing.T) {
	for _, earlier := range []bool{false, true} {
		withPeople(t, 0, func(t *testing.T, c erasing) {
			if earlier { // and bob signs up again
				c.erase(jobmanager.Erasure{Keys: []string{"bob"}})
			}
			c.ask("ann", "set a", "200 a")
			c.ask("bob", "set b", "200 b")
			saveAsGood(t, c.Cluster)
			c.erase(jobmanager.Erasure{Function: personType, Keys: []string{"ann", "cid"}})
			list := c.export()
			if _, err := c.Jobs.Stop(t.Context(), "job"); err != nil {
				t.Fatal(err)
			}
			if err := c.Jobs.Delete(t.Context(), "job"); err != nil {
				t.Fatal(err)
			}
			from(t, c.Cluster, c.job("v1", "t/person"), "good")
			time.Sleep(time.Second)
			c.ask("ann", "", "200 a")
			if r := c.erase(jobmanager.Erasure{List: list, Keys: []string{}}); r.Keys != 2 || r.NotFound != 1 || r.Removed["values"] != 1 {
				t.Errorf("applied %+v", r)
			}
			c.staysErased("ann")
		})
	}
}

func TestErasuresKeepTheEventHistory(t *testing.T) {
	withPeople(t, 0, func(t *testing.T, c erasing) {
		for range 80 {
			c.erase(jobmanager.Erasure{})
		}
		events, err := c.Jobs.Events(t.Context(), "job", 0, false)
		if err != nil || events[0].Kind != "deployed" || events[len(events)-1].Number == uint64(len(events)) {
			t.Errorf("%d events from %+v: %v", len(events), events[0], err)
		}
	})
}
