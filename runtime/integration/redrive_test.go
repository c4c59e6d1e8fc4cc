package integration_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func TestTheListOfDeadLettersSaysHowOftenEachWasRedrivenAndWhetherItCameThrough(t *testing.T) {
	synctest.Test(t, listRedriven)
}

func listRedriven(t *testing.T) {
	var mended atomic.Bool
	c := start(t, runtimetest.Module{{Type: "t/failing", Run: func(c *runtimetest.Call) error {
		if !mended.Load() {
			return errors.New("not yet")
		}
		if string(c.Value) != "of "+c.Key {
			return fmt.Errorf("it got %q", c.Value)
		}
		c.Reply(nil)
		return nil
	}}})
	job := c.Job("job", "v1", 2)
	job.Modules[0].Retry = functions.Retry{Attempts: 1}
	c.Letters = []jobmanager.Letter{
		{DeadLetterView: jobmanager.DeadLetterView{ID: "dead[0]@0", Function: "t/failing", Key: "ann", Value: []byte("of ann")}, Bytes: 30 << 20},
		{DeadLetterView: jobmanager.DeadLetterView{ID: "dead[0]@1", Function: "t/failing", Key: "bob", Value: []byte("of bob")}, Idempotency: "of the request", Bytes: 30 << 20},
		{DeadLetterView: jobmanager.DeadLetterView{ID: "dead[0]@2"}},
		{DeadLetterView: jobmanager.DeadLetterView{ID: "dead[0]@3", Function: "t/failing", Key: "bob", Value: []byte("of bob")}, Idempotency: "of the request"}, // it failed again
	}
	c.Deploy(job)
	told := func(want ...*jobmanager.Redriven) {
		t.Helper()
		letters, err := c.Jobs.DeadLetters(t.Context(), "job", 10)
		if err != nil || len(letters) != len(want) {
			t.Fatalf("%+v %v", letters, err)
		}
		for i, l := range letters {
			if (l.Redriven == nil) != (want[i] == nil) || want[i] != nil && *l.Redriven != *want[i] {
				t.Errorf("letter %s: %+v, want %+v", l.ID, l.Redriven, want[i])
			}
		}
	}
	redrive := func(want jobmanager.RedriveView, ids ...string) {
		t.Helper()
		if view, err := c.Jobs.Redrive(t.Context(), "job", ids); err != nil || view != want {
			t.Errorf("%+v %v", view, err)
		}
	}
	told(&jobmanager.Redriven{}, &jobmanager.Redriven{}, nil, &jobmanager.Redriven{})
	redrive(jobmanager.RedriveView{Redriven: 1, Failed: 1}, "dead[0]@1")
	told(&jobmanager.Redriven{}, &jobmanager.Redriven{Times: 1}, nil, &jobmanager.Redriven{Times: 1})
	mended.Store(true)
	redrive(jobmanager.RedriveView{Redriven: 2, Unfit: 1})
	told(&jobmanager.Redriven{Times: 1, Through: true}, &jobmanager.Redriven{Times: 2, Through: true}, nil, &jobmanager.Redriven{Times: 2, Through: true})
	redrive(jobmanager.RedriveView{Skipped: 1}, "dead[0]@1")
	c.Crash()
	c.Start()
	running(t, c, "job")
	told(&jobmanager.Redriven{Times: 1, Through: true}, &jobmanager.Redriven{Times: 2, Through: true}, nil, &jobmanager.Redriven{Times: 2, Through: true})
	if view, err := c.Jobs.Cancel(limited(t), "job"); err != nil || view.State != jobmanager.Canceled {
		t.Fatalf("%+v %v", view, err)
	}
	told(nil, nil, nil, nil)
}
