package integration_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestAFailureIsToldToTheNextJobManagerWhenTheOneBeforeEndsWithIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
		c.Modules["v1"] = counter
		network := runtime.Local()
		tasks := taskmanager.New(network.Join("taskmanager-1"), taskmanager.Config{
			Storage: c.Storage, Log: slog.New(slog.DiscardHandler),
			Modules: func(context.Context, *functions.Module) (taskmanager.Module, error) {
				return nil, errors.New("no such thing")
			},
		})
		ctx, end := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- tasks.Run(ctx) }()
		before := network.Join(runtime.JobManager)
		attempt, job := wire.Attempt{Job: "ab12", Attempt: 1}, c.Job("job", "v1", 1)
		before.Send("taskmanager-1", &wire.Deploy{
			Attempt: attempt, Version: wire.Version{Number: 1, Job: *job, Dictionary: new(functions.Dictionary).Extend(job)}, Tasks: []int{0}, Prefix: "jobs/ab12/",
			Manifest: &checkpoint.Manifest{UID: "ab12", Number: 1, Attempt: 1, Version: 1, KeyGroups: job.KeyGroups, Parallelism: 1},
		})
		synctest.Wait() // the failure is on its way, which nobody reads
		network.Leave(before)
		if f := expect[*wire.Failed](t, network.Join(runtime.JobManager)); f.Attempt != attempt {
			t.Errorf("%+v", f)
		}
		end()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
