package integration_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// expectAttention checks the codes that the job's view and the overview show, and returns the view.
func expectAttention(t *testing.T, c *runtimetest.Cluster, want ...string) jobmanager.JobView {
	t.Helper()
	time.Sleep(5 * time.Second)
	view := succeeds[jobmanager.JobView](t)(c.Jobs.Job(t.Context(), "job"))
	summary := succeeds[[]jobmanager.JobSummary](t)(c.Jobs.Overview(t.Context(), "job"))[0]
	var got []string
	for _, item := range view.Attention.Items() {
		got = append(got, item.Code)
	}
	if !slices.Equal(got, want) || !slices.Equal(summary.Attention.Items(), view.Attention.Items()) {
		t.Fatalf("the job shows %v and the overview %v, want the codes %q", view.Attention, summary.Attention, want)
	}
	return view
}

func succeeds[T any](t *testing.T) func(T, error) T {
	return func(result T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
}

func TestAWarningStaysUntilItIsDismissedOrTheProgramChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, ok := deployChain(t, abi.Windows{}, "nothing"), succeeds[jobmanager.JobView](t)
		restart := func() { j.Crash(); j.Start(); j.Ready() }
		j.watermark(100)
		expectAttention(t, j.Cluster)
		j.send("a", "5 x")
		expectAttention(t, j.Cluster, "late-dropped")

		succeeds[jobmanager.DeployedView](t)(j.Jobs.Scale(t.Context(), "job", 3, jobmanager.DeployOptions{}))
		ok(j.Jobs.Pause(t.Context(), "job"))
		restart()
		if !expectAttention(t, j.Cluster, "late-dropped").LagUnknown {
			t.Error("a paused job claims to know its lag")
		}

		ok(j.Jobs.DismissWarnings(t.Context(), "job"))
		restart()
		ok(j.Jobs.Resume(t.Context(), "job"))
		if expectAttention(t, j.Cluster).LagUnknown {
			t.Error("a running job does not know its lag")
		}
		j.send("a", "6 x")
		expectAttention(t, j.Cluster, "late-dropped")

		next := succeeds[[]jobmanager.VersionView](t)(j.Jobs.Versions(t.Context(), "job"))[1].Spec
		next.Config = map[string]string{"fixed": "yes"}
		j.Deploy(&next)
		expectAttention(t, j.Cluster)
	})
}

func TestASleepingJobKeepsItsWarnings(t *testing.T) {
	withFlows(t, nil, func(t *testing.T, c flows) {
		job := c.job("v1")
		job.Autoscale = &functions.Autoscale{Max: job.Parallelism, IdleAfter: 4 * time.Second}
		c.Deploy(job)
		c.post("k", "wait a", "202")
		c.post("k", "wait b", "202")
		time.Sleep(time.Minute)
		c.Crash()
		c.Start()
		c.Ready()
		if view := expectAttention(t, c.Cluster, "start-ignored"); view.State != jobmanager.Sleeping {
			t.Fatalf("the job is %s", view.State)
		}
		succeeds[jobmanager.JobView](t)(c.Jobs.DismissWarnings(t.Context(), "job"))
		if view := expectAttention(t, c.Cluster); view.State != jobmanager.Sleeping {
			t.Errorf("after the dismissal, the job is %s", view.State)
		}
	})
}

func TestPausedRunsAreCountedAlsoAfterASavepoint(t *testing.T) {
	withFlows(t, nil, func(t *testing.T, c flows) {
		expectPaused := func(want uint64) {
			t.Helper()
			if got := expectAttention(t, c.Cluster, "paused-runs").PausedRuns; got != want {
				t.Fatalf("%d paused runs, want %d", got, want)
			}
		}
		c.Deploy(c.job("v1", "t/f"))
		for _, key := range []string{"a", "b", "c"} {
			c.post(key, "sleep", "202")
		}
		expectAttention(t, c.Cluster)
		c.Deploy(c.job("none", "t/f")) // pauses the runs after their sleep
		time.Sleep(2 * time.Minute)
		expectPaused(3)
		c.Deploy(c.job("v1", "t/f"))
		c.post("a/resume", "", "202")
		expectPaused(2)

		succeeds[jobmanager.SavepointView](t)(c.Jobs.CreateSavepoint(t.Context(), "job", "saved"))
		succeeds[jobmanager.JobView](t)(c.Jobs.Stop(t.Context(), "job"))
		if err := c.Jobs.Delete(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		succeeds[jobmanager.DeployedView](t)(c.Jobs.Deploy(t.Context(), c.job("v1", "t/f"), jobmanager.DeployOptions{Savepoint: "saved"}))
		expectPaused(2)
		c.post("b/resume", "", "202")
		expectPaused(1)
		c.post("c/cancel", "", "202")
		time.Sleep(time.Second)
		if view := succeeds[jobmanager.JobView](t)(c.Jobs.Job(t.Context(), "job")); view.PausedRuns != 0 {
			t.Errorf("%d paused runs are left", view.PausedRuns)
		}
	})
}

func TestADismissedWarningReturnsWithItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := deployChain(t, abi.Windows{}, "nothing")
		j.watermark(100)
		j.expect()
		for range 2 {
			j.send("a", "5 x")
			j.expect()
			if view := succeeds[jobmanager.JobView](t)(j.Jobs.Job(t.Context(), "job")); len(view.Attention.Items()) != 1 {
				t.Fatalf("the job shows %v, want one warning", view.Attention)
			}
			succeeds[jobmanager.JobView](t)(j.Jobs.DismissWarnings(t.Context(), "job"))
		}
		j.expectLogged(1, "dropped")
	})
}

func TestDeadLettersOfEarlierReleasesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := deployWindows(t, start(t, windowSums(nil)), tumblingOf10(0))
		for _, id := range []string{"dead[0]@0", "dead[0]@1"} {
			letter := jobmanager.ParseLetter(id, router.Record{Key: []byte(id), Headers: []router.Header{{Key: taskmanager.LetterFunction, Value: []byte("t/sum")}}})
			letter.Job, letter.Time = "job", time.Now()
			j.Letters = append(j.Letters, letter)
		}
		succeeds[jobmanager.SavepointView](t)(j.Jobs.CreateSavepoint(t.Context(), "job", "saved"))
		succeeds[jobmanager.JobView](t)(j.Jobs.Stop(t.Context(), "job"))
		if err := j.Jobs.Delete(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		succeeds[jobmanager.DeployedView](t)(j.Jobs.Deploy(t.Context(), j.spec(tumblingOf10(0)), jobmanager.DeployOptions{Savepoint: "saved"}))
		for i, letter := range j.Letters {
			if got := expectAttention(t, j.Cluster, "dead-letters").DeadLetters; got != uint64(2-i) {
				t.Errorf("%d dead letters, want %d", got, 2-i)
			}
			succeeds[jobmanager.DeletedLetters](t)(j.Jobs.DeleteDeadLetters(t.Context(), "job", []string{letter.ID}))
		}
		expectAttention(t, j.Cluster)
	})
}
