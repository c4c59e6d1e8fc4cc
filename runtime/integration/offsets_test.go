package integration_test

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestRecordsAreReadAgainOnlyIfTheUserRenamesTheIngress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		withID := func(id string) *functions.Job {
			job := c.Job("job", "v1", 2, "t/counter")
			job.Ingresses[0].ID = id
			return job
		}
		deploy := func(job *functions.Job) {
			if reread := c.Deploy(job).Reread; reread != nil {
				t.Errorf("deploy rereads %v", reread)
			}
		}
		rollback := func() {
			if _, err := c.Jobs.Rollback(t.Context(), "job"); err != nil {
				t.Fatal(err)
			}
		}
		counts := func(step string, want int) {
			c.Broker.Produce("in", "ann", []byte("1"))
			synctest.Wait()
			if got := string(c.Call("t/counter", "ann", "0").Body); got != strconv.Itoa(want) {
				t.Fatalf("%s: count is %s, want %d", step, got, want)
			}
		}
		deploy(withID("example/in"))
		counts("module.yaml", 1)
		deploy(withID("in"))
		counts("module alone", 2)
		rollback()
		counts("rollback", 3)

		deploy(c.Job("job", "v1", 3))
		counts("no ingress", 3)
		c.Crash()
		c.Start()
		running(t, c, "job")
		rollback()
		counts("rollback to a version with an ingress", 5)

		deploy(withID("example/in"))
		want := []jobmanager.RereadView{{Ingress: "example/again", Topic: "in", Start: "earliest"}}
		for _, dry := range []bool{true, false} {
			view, err := c.Jobs.Deploy(t.Context(), withID("example/again"), jobmanager.DeployOptions{DryRun: dry})
			if err != nil || !slices.Equal(view.Reread, want) {
				t.Errorf("dry run %v: rereads %v, %v; want %v", dry, view.Reread, err, want)
			}
		}
		counts("renamed", 11)
		rollback()
		counts("rollback of the rename", 12)
	})
}
