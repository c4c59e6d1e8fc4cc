package integration_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestAJobScaledFromEveryParallelismToEveryOtherLosesAndDoublesNothing(t *testing.T) {
	c := start(t, chain)
	c.Deploy(c.Job("job", "v1", 1, "t/source"))
	n, at := 0, 1
	for _, next := range everyStep(t, 8) {
		n = feed(c, n, 20)
		if next == at { // in place of a step to itself one is broken off, and may have been taken or not
			broken := make(chan struct{})
			go func() {
				defer close(broken)
				_, _ = c.Jobs.Scale(t.Context(), "job", at%8+1, jobmanager.DeployOptions{})
			}()
			c.Crash()
			<-broken
			c.Start()
			running(t, c, "job")
		}
		if _, err := c.Jobs.Scale(t.Context(), "job", next, jobmanager.DeployOptions{}); err != nil {
			t.Fatal(err)
		}
		if job, err := c.Jobs.Job(t.Context(), "job"); err != nil || job.Parallelism != next {
			t.Fatalf("%+v, %v: want %d tasks", job, err, next)
		}
		at = next
	}
	check(t, wait(t, c, "out", n), n)
}

func TestAJobThatLosesATaskManagerWhileItIsScaledLosesAndDoublesNothing(t *testing.T) {
	for _, step := range [][2]int{{2, 5}, {5, 3}} {
		for nth, file := range []string{"the record", "the final epoch", "the next attempt", "its first epoch"} {
			t.Run(fmt.Sprintf("%d to %d, behind %s", step[0], step[1], file), func(t *testing.T) { losesWhileScaled(t, step[0], step[1], int64(nth)) })
		}
	}
}

// losesWhileScaled ends the TaskManager of the first task when so many manifests have followed the record of the scale.
func losesWhileScaled(t *testing.T, before, after int, manifests int64) {
	c := startProcesses(t, chain, 3)
	c.Deploy(c.Job("job", "v1", before, "t/source"))
	job := inState(t, c, "job", jobmanager.Running)
	lost := slices.Index([]string{"taskmanager-1", "taskmanager-2", "taskmanager-3"}, job.TaskStates[0].TaskManager)
	n := feed(c, 0, 100)
	wait(t, c, "out", n)
	var files atomic.Int64
	c.Fault(func(step, name string) error {
		counts := strings.HasPrefix(name, "registry/") || strings.Contains(name, "/manifest-") && files.Load() > 0
		if step == "ack" && counts && files.Add(1) == manifests+1 {
			c.End(lost)
		}
		return nil
	})
	n = feed(c, n, 300)
	_, broken := c.Jobs.Scale(t.Context(), "job", after, jobmanager.DeployOptions{})
	if files.Load() <= manifests {
		t.Fatalf("no TaskManager was lost: %v", broken)
	}
	for known, ctx := 3, limited(t); known == 3; time.Sleep(time.Millisecond) {
		all, err := c.Jobs.TaskManagers(ctx)
		if err != nil {
			t.Fatal(err)
		}
		known = len(all)
	}
	nextAttempt(t, c, job.Attempt)
	if broken != nil { // it was taken back
		if _, err := c.Jobs.Scale(t.Context(), "job", after, jobmanager.DeployOptions{}); err != nil {
			t.Fatalf("%v, behind %v", err, broken)
		}
	}
	n = feed(c, n, 100)
	check(t, wait(t, c, "out", n), n)
	if job = inState(t, c, "job", jobmanager.Running); len(job.TaskStates) != after {
		t.Errorf("%+v", job)
	}
}

func TestAJobKeepsItsScaleUntilADeploymentNamesAnother(t *testing.T) {
	c := start(t, counter)
	c.Modules["v2"] = counter
	for _, step := range []struct {
		digest      string
		parallelism int // 0: the document does not say
		scale       int
		want, was   int
	}{
		{digest: "v1", want: 1}, // a new job
		{scale: 4, want: 4, was: 1},
		{digest: "v2", want: 4},
		{digest: "v1", parallelism: 2, want: 2, was: 4},
		{digest: "v2", want: 2},
	} {
		var view jobmanager.DeployedView
		if step.scale > 0 {
			var err error
			if view, err = c.Jobs.Scale(t.Context(), "job", step.scale, jobmanager.DeployOptions{}); err != nil {
				t.Fatal(err)
			}
		} else {
			view = c.Deploy(c.Job("job", step.digest, step.parallelism))
		}
		job, err := c.Jobs.Job(t.Context(), "job")
		if err != nil || job.Parallelism != step.want || view.Tasks != step.want || view.TasksBefore != step.was {
			t.Fatalf("%+v: %d tasks, %+v, %v", step, job.Parallelism, view, err)
		}
	}
	if view := c.Deploy(c.Job("job", "v2", 0)); !view.Unchanged {
		t.Errorf("the same again: %+v", view)
	}
}

func TestAScaleThatCannotBeIsRefused(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 2))
	scale := func(job string, parallelism int, dry bool) error {
		_, err := c.Jobs.Scale(t.Context(), job, parallelism, jobmanager.DeployOptions{DryRun: dry})
		return err
	}
	refused(t, scale("nobody", 2, false), "unknown-job", "nobody")
	refused(t, scale("job", 17, false), "parallelism", "16 key groups")
	refused(t, scale("job", 0, false), "parallelism", "from 1 to 16")
	if err := scale("job", 4, true); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Jobs.Stop(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	refused(t, scale("job", 4, false), "job-at-rest", "weir restart job")
	if job, err := c.Jobs.Job(t.Context(), "job"); err != nil || job.Parallelism != 2 || job.Version != 1 || job.State != jobmanager.Finished {
		t.Fatalf("%+v %v", job, err)
	}
}
