package integration_test

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestRestartsCountCrashesButNotShutdowns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, counter)
		c.Deploy(c.Job("job", "v1", 2))
		for i, step := range []struct {
			end  func()
			want int
		}{{c.Stop, 0}, {c.Crash, 1}, {c.Crash, 2}, {c.Stop, 2}, {c.Crash, 3}} {
			running(t, c, "job")
			step.end()
			c.Start()
			c.Ready()
			if got := overviewAfter(t, c, time.Minute, "").Restarts; got != step.want {
				t.Fatalf("step %d: %d restarts, want %d:\n%s", i, got, step.want, kinds(eventsOf(t, c.Jobs)))
			}
		}
	})
}

func TestRequestsAndFailedCallsAreInTheGraphAndTheHistory(t *testing.T) {
	runSaga(t, 1, func(t *testing.T, s *saga) {
		s.send(sagaAwait, "ann", "/ok", "200 ann")
		s.send(sagaRead, "ann", "", "200 1")
		s.send(sagaAwait, "bob", "/ok", "200 bob")
		s.send(sagaStart, "eve", "/busy", "202")
		overviewAfter(t, s.Cluster, 20*time.Minute, "")
		g, err := s.Jobs.Graph(t.Context(), "saga")
		if want := (jobmanager.GraphNode{ID: "service:pay", Failures: 3, GaveUp: 1}); err != nil || !slices.ContainsFunc(g.Nodes, func(n jobmanager.GraphNode) bool {
			return n.ID == want.ID && n.Failures == want.Failures && n.GaveUp == want.GaveUp
		}) {
			t.Errorf("nodes %+v, %v; want %+v", g.Nodes, err, want)
		}
		history, err := s.Jobs.History(t.Context(), "saga", time.Time{})
		var requests, failures float64
		for _, p := range history.Points {
			requests += float64(p.RequestRate) * history.StepSeconds
			failures += float64(p.CallFailureRate) * history.StepSeconds
		}
		if err != nil || math.Round(requests) != 4 || math.Round(failures) != 3 {
			t.Errorf("the history has %v requests and %v failures (%v), want 4 and 3", requests, failures, err)
		}
	})
}
