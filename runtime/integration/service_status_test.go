package integration_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// expectProblem checks the problem, as "severity code: reason", in the job and in the overview.
func (s *saga) expectProblem(after time.Duration, want string) {
	s.t.Helper()
	time.Sleep(after)
	view, err := s.Jobs.Job(s.t.Context(), "saga")
	if err != nil {
		s.t.Fatal(err)
	}
	overview, err := s.Jobs.Overview(s.t.Context(), "saga")
	if err != nil {
		s.t.Fatal(err)
	}
	for _, p := range []*jobmanager.JobProblem{view.Problem, overview[0].Problem} {
		got := "none"
		if p != nil {
			got = fmt.Sprintf("%s %s: %s", p.Severity, p.Code, p.Reason)
		}
		if !strings.HasPrefix(got, want) {
			s.t.Errorf("problem %q, want %q", got, want)
		}
	}
}

func TestAFailingServiceIsTheJobsProblem(t *testing.T) {
	runSaga(t, 1, func(t *testing.T, s *saga) {
		const failing = "warning service: calls to service pay are failing (1 pending): status 429"
		s.send(sagaStart, "k", "/busy", "202")
		s.expectProblem(30*time.Second, "none")
		s.expectProblem(time.Minute, failing)
		if _, err := s.Jobs.Restart(t.Context(), "saga"); err != nil {
			t.Fatal(err)
		}
		s.expectProblem(30*time.Second, failing) // before the retry is due
		s.expectProblem(10*time.Minute, "none")
	})
}

func TestAServiceThatPausesTheInputStallsTheJob(t *testing.T) {
	runSaga(t, 1, func(t *testing.T, s *saga) {
		s.deploy(func(job *functions.Job) { job.Parallelism = 1 })
		for i := range 4200 {
			s.send(sagaStart, fmt.Sprint(i), "/busy x="+strings.Repeat("x", 8000), "202")
			if t.Failed() {
				return
			}
		}
		s.expectProblem(90*time.Second, "error service: input is paused because calls to service pay are failing")
	})
}
