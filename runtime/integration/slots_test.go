package integration_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestAJobThatFailsKeepsItsSlotsFromThoseWhoWaitUntilItIsAtRest(t *testing.T) {
	deleted := func(m *jobmanager.Manager, ctx context.Context, name string) (jobmanager.JobView, error) {
		return jobmanager.JobView{}, m.Delete(ctx, name)
	}
	for name, test := range map[string]struct {
		strategy string
		then     func(*jobmanager.Manager, context.Context, string) (jobmanager.JobView, error) // while nothing of it runs
		keeps    bool
	}{
		"it begins again": {"fixed-delay", (*jobmanager.Manager).Job, true},
		"it is restarted": {"fixed-delay", (*jobmanager.Manager).Restart, true},
		"it gives up":     {"none", (*jobmanager.Manager).Job, false},
		"it is stopped":   {"fixed-delay", (*jobmanager.Manager).Stop, false},
		"it is canceled":  {"fixed-delay", (*jobmanager.Manager).Cancel, false},
		"it is deleted":   {"fixed-delay", deleted, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fail := make(chan struct{})
				c := breakable(t, fail, 2, func(context.Context) error { return nil })
				job, other := c.Job("job", "v1", 2), c.Job("other", "v1", 2)
				job.Restart.Strategy, job.Restart.Delay, other.Namespace = test.strategy, 5*time.Second, "other"
				c.Deploy(job)
				deployed := make(chan error, 1)
				go func() {
					_, err := c.Jobs.Deploy(t.Context(), other, jobmanager.DeployOptions{})
					deployed <- err
				}()
				synctest.Wait()
				close(fail)
				synctest.Wait()
				if _, err := test.then(c.Jobs, t.Context(), "job"); err != nil {
					t.Fatal(err)
				}
				err := <-deployed
				if !test.keeps {
					if err != nil {
						t.Fatalf("the other one has not got them: %v", err)
					}
					return
				}
				refused(t, err, "no-slots")
				if view := inState(t, c, "job", jobmanager.Running); view.Attempt != 2 {
					t.Errorf("%+v", view)
				}
			})
		})
	}
}
