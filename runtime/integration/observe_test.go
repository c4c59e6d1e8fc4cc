package integration_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// overviewAfter advances the clock and checks the code of the job's problem.
func overviewAfter(t *testing.T, c *runtimetest.Cluster, d time.Duration, code string) jobmanager.JobSummary {
	t.Helper()
	time.Sleep(d)
	all, err := c.Jobs.Overview(t.Context(), "")
	if err != nil || len(all) != 1 {
		t.Fatalf("%+v, %v", all, err)
	}
	if p := all[0].Problem; (p == nil) != (code == "") || p != nil && (p.Code != code || p.Reason == "" || p.Advice == "") {
		t.Errorf("problem %+v, want %q", p, code)
	}
	return all[0]
}

func TestHistoryAccountsForEveryRecord(t *testing.T) {
	withObserved(t, nil, func(t *testing.T, c *runtimetest.Cluster) {
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(22500 * time.Millisecond)))
		for range 20 {
			produceTogether(c, "ann", "put 1", "x")
			time.Sleep(time.Second)
		}
		if s := overviewAfter(t, c, 0, ""); s.InRate != 2 || s.OutRate != 1 || s.Keys != 1 {
			t.Errorf("%+v", s)
		}
		time.Sleep(10 * time.Second)
		if _, err := c.Jobs.Pause(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		overviewAfter(t, c, 10*time.Second, "")
		h, err := c.Jobs.History(t.Context(), "job", time.Time{})
		records := 0.0
		for _, p := range h.Points {
			records += float64(p.InRate) * h.StepSeconds
		}
		if err != nil || len(h.Points) != 12 || math.Abs(records-40) > 0.01 || !h.Points[9].Running || h.Points[10].Running {
			t.Errorf("%v records in %+v, %v", records, h, err)
		}
	})
}

func TestOverviewExplainsProblems(t *testing.T) {
	withObserved(t, nil, func(t *testing.T, c *runtimetest.Cluster) {
		produceTogether(c, "ann", "fail")
		if s := overviewAfter(t, c, 6*time.Second, "failures"); s.DeadLetters != 1 || !strings.HasSuffix(s.Problem.Advice, "weir logs job") {
			t.Errorf("%+v", s)
		}
		release := make(chan struct{})
		c.Fault(func(string, string) error { <-release; return nil })
		produceTogether(c, "ann", "put 1")
		overviewAfter(t, c, time.Second, "storage")
		overviewAfter(t, c, 10*time.Second, "storage")
		close(release)
		overviewAfter(t, c, 10*time.Second, "")
		c.End(0)
		c.End(1)
		overviewAfter(t, c, time.Minute, "slots")
	})
}

func TestCheckpointStatsShowASlowManifest(t *testing.T) {
	withObserved(t, nil, func(t *testing.T, c *runtimetest.Cluster) {
		time.Sleep(time.Minute) // for the first checkpoint
		c.Fault(func(string, string) error { time.Sleep(50 * time.Millisecond); return nil })
		slow := c.Call("t/a", "ann", "").Epoch
		c.Fault(nil)
		for range 40 {
			c.Call("t/a", "ann", "")
		}
		s, err := c.Jobs.CheckpointStats(t.Context(), "job")
		if err != nil || s.Completed < 41 || len(s.Recent) != 30 || s.Recent[29].Bytes == 0 || s.Slowest.Number > slow+1 || s.Slowest.ManifestMillis < 50 {
			t.Errorf("%+v, slowest %+v, %v", s, s.Slowest, err)
		}
	})
}

func TestHistoryShowsALatencySpikeOnce(t *testing.T) {
	withObserved(t, nil, func(t *testing.T, c *runtimetest.Cluster) {
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(11 * time.Second)))
		c.Fault(func(string, string) error { time.Sleep(100 * time.Millisecond); return nil })
		for range 10 {
			c.Call("t/a", "ann", "")
			c.Fault(nil)
			time.Sleep(3 * time.Second)
		}
		h, err := c.Jobs.History(t.Context(), "job", time.Time{})
		if slow := slices.DeleteFunc(h.Points, func(p jobmanager.MetricPoint) bool { return p.P99Millis < 100 }); err != nil || len(slow) != 1 {
			t.Errorf("%+v, %v", slow, err)
		}
	})
}

func TestHeatFindsTheHotKey(t *testing.T) {
	withObserved(t, nil, func(t *testing.T, c *runtimetest.Cluster) {
		if heat, err := c.Jobs.Heat(t.Context(), "job"); err != nil || len(heat.Groups) != 16 || len(heat.Keys) != 0 {
			t.Fatalf("%+v, %v", heat, err)
		}
		for i := range 100 {
			produceTogether(c, fmt.Sprint(i), "x")
			produceTogether(c, "\xffhot", "x", "x", "x")
		}
		time.Sleep(time.Second)
		heat, err := c.Jobs.Heat(t.Context(), "job")
		if err != nil || len(heat.Keys) != 20 {
			t.Fatalf("%+v, %v", heat, err)
		}
		if k := heat.Keys[0]; string(k.KeyBytes) != "\xffhot" || k.Function != "t/a" || k.Rate != 150 || k.Share != 0.75 || heat.Groups[k.Group].Rate < 150 {
			t.Errorf("%+v", heat)
		}
	})
}

func TestKeySearchReturnsEachMatchOnce(t *testing.T) {
	withObserved(t, nil, func(t *testing.T, c *runtimetest.Cluster) {
		keys := []string{"\xff12"}
		for i := range 400 {
			keys = append(keys, fmt.Sprint(i))
		}
		slices.Sort(keys)
		for _, key := range keys {
			produceTogether(c, key, "map x")
		}
		time.Sleep(5 * time.Second)
		for _, search := range []jobmanager.KeySearch{{Limit: 7}, {Contains: "12", Limit: 1}, {Contains: "9", Limit: 100}, {Contains: "none", Limit: 5}} {
			var got []string
			for more := true; more; more = search.Cursor != "" {
				page, err := c.Jobs.SearchKeys(t.Context(), "job", observedType, search)
				if search.Cursor = page.Cursor; err != nil || len(page.Keys) > search.Limit || (page.Progress == 1) != (page.Cursor == "") {
					t.Fatalf("%+v, %v", page, err)
				}
				for _, k := range page.Keys {
					got = append(got, k.Key)
				}
			}
			want := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return !strings.Contains(k, search.Contains) })
			if slices.Index(got, search.Contains) > 0 || !slices.Equal(slices.Sorted(slices.Values(got)), want) {
				t.Errorf("search for %q found %q", search.Contains, got)
			}
		}
		for _, cursor := range []string{"!", "_w", "fw", "____________________"} {
			if _, err := c.Jobs.SearchKeys(t.Context(), "job", observedType, jobmanager.KeySearch{Cursor: cursor}); err == nil {
				t.Errorf("cursor %q was accepted", cursor)
			}
		}
	})
}

func TestTimersCanBeCanceledAndRescheduled(t *testing.T) {
	withObserved(t, nil, func(t *testing.T, c *runtimetest.Cluster) {
		for _, token := range []string{"", "A", "B", "C"} {
			c.Call("t/a", "ann", "later "+token)
		}
		timers, err := c.Jobs.Timers(t.Context(), "job", observedType, "ann")
		if err != nil || timers.Total != 4 {
			t.Fatalf("%+v, %v", timers, err)
		}
		id, now := func(i int) string { return timers.Items[i].ID }, time.Now()
		for i, step := range []struct {
			edit    jobmanager.TimerEdit
			problem string
		}{
			{jobmanager.TimerEdit{ID: id(0), Due: now.Add(10 * time.Second)}, ""},
			{jobmanager.TimerEdit{ID: id(1), Cancel: true}, ""},
			{jobmanager.TimerEdit{ID: id(1), Due: now}, "unknown-timer"},
			{jobmanager.TimerEdit{ID: id(2), Due: now.Add(20 * time.Second)}, ""},
			{jobmanager.TimerEdit{ID: id(2), Cancel: true}, "unknown-timer"},
			{jobmanager.TimerEdit{ID: id(3), Due: now.AddDate(11, 0, 0)}, "state-value"},
			{jobmanager.TimerEdit{ID: id(3)}, ""},
			{jobmanager.TimerEdit{ID: "x"}, "unknown-timer"},
		} {
			err, problem := c.Jobs.EditTimer(t.Context(), "job", observedType, "ann", step.edit), new(router.Problem)
			if err != nil && !errors.As(err, &problem) || problem.Type != step.problem {
				t.Errorf("step %d: %v, want %q", i, err, step.problem)
			}
		}
		time.Sleep(30 * time.Second)
		fired := ""
		for _, r := range c.Broker.Records("out") {
			fired += string(r.Value) + " "
		}
		if left, err := c.Jobs.Timers(t.Context(), "job", observedType, "ann"); err != nil || left.Total != 0 || fired != "firedC fired firedB " {
			t.Errorf("%s; left %+v, %v", fired, left, err)
		}
	})
}

func TestGraphShowsServiceCalls(t *testing.T) {
	runSaga(t, 1, func(t *testing.T, s *saga) {
		s.CallWith("t/saga", "ann", "/ok", functions.AppendHeader(nil, []byte(abi.HeaderHandler), []byte("call")))
		g, err := s.Jobs.Graph(t.Context(), "saga")
		for _, want := range []jobmanager.GraphEdge{{From: "function:t/saga", To: "service:pay", Count: 1}, {From: "service:pay", To: "function:t/saga", Count: 1}} {
			if err != nil || !slices.Contains(g.Edges, want) {
				t.Errorf("%+v, %v; want %v", g.Edges, err, want)
			}
		}
	})
}
