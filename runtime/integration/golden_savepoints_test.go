package integration_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// restoreGolden replaces a job that has had no input by the same job from a savepoint in testdata.
func restoreGolden(t *testing.T, c *runtimetest.Cluster, name, savepoint string, groups int) {
	t.Helper()
	versions, err := c.Jobs.Versions(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Jobs.Cancel(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	if err := c.Jobs.Delete(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	bringSavepoint(t, c, "testdata/"+savepoint)
	from(t, c, withKeyGroups(&versions[0].Spec, groups), "moved")
}

// Key "done" has a stored response. Key "busy" has a held request, and a call that has failed once.
func TestServiceCallsAndHeldRepliesOfAStoredSavepointAreRestored(t *testing.T) {
	forKeyGroups(t, func(t *testing.T, groups int) {
		runSaga(t, 1, func(t *testing.T, s *saga) {
			restoreGolden(t, s.Cluster, "saga", "savepoint-v1-services", groups)
			time.Sleep(10 * time.Minute)
			s.send(sagaAwait, "done", "/", "200 200 done [[x-saga done]]")
			s.send(sagaAwait, "busy", "/busy", "failed after 3 attempt(s)")
			if n := len(s.requests()); n != 2 {
				t.Errorf("%d requests, want the 2 remaining attempts", n)
			}
		})
	})
}

// Key "k" has processed "mark" and "later timer".
func TestRemoteStateOfAStoredSavepointIsRestored(t *testing.T) {
	forKeyGroups(t, func(t *testing.T, groups int) {
		withRemote(t, 1, "", func(t *testing.T, w *remoteWorld) {
			restoreGolden(t, w.Cluster, "job", "savepoint-v1-remote", groups)
			time.Sleep(2 * time.Minute)
			w.wantOutput("a/k 3 timer from t/a/k")
		})
	})
}

// The savepoint was taken after the two records below, so they only fill its offsets.
func TestWindowsOfAStoredSavepointAreRestored(t *testing.T) {
	forKeyGroups(t, func(t *testing.T, groups int) {
		onEveryBackend(t, windowSums(nil), func(t *testing.T, b *backed) {
			j := &windowJob{Cluster: b.Cluster, t: t}
			j.send("a", "15 1", "25 2")
			bringSavepoint(t, b.Cluster, "testdata/savepoint-v1-windows")
			from(t, b.Cluster, withKeyGroups(j.spec(abi.Windows{Kind: abi.WindowSliding, Size: 20, Slide: 10}), groups), "moved")
			j.watermark(100)
			j.expect("a 0-20/0 1", "a 10-30/0 3", "a 20-40/0 2")
		})
	})
}

// Release 0aea85b1 took the savepoint after the first two records.
func TestFullCountWindowsOfAStoredSavepointAreRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &windowJob{Cluster: start(t, windowSums(nil)), t: t}
		j.send("a", "15 1", "25 2", "35 4")
		bringSavepoint(t, j.Cluster, "testdata/savepoint-v1-count-windows")
		from(t, j.Cluster, j.spec(abi.Windows{Kind: abi.WindowCount, Size: 3, Slide: 3, Full: true}), "moved")
		j.expect("a 15-36/0 7")
	})
}

// Release 956d86a6 stored the response to the request below.
func TestAResponseInAStoredSavepointIsReplayed(t *testing.T) {
	withFlows(t, nil, func(t *testing.T, c flows) {
		bringSavepoint(t, c.Cluster, "testdata/savepoint-v1-response")
		from(t, c.Cluster, c.job("none"), "moved")
		a, err := c.Tasks.Dispatch(t.Context(), &router.Call{Namespace: "default", Type: "t/f", Key: []byte("ann"), Idempotency: "once"})
		if err != nil || !a.Replayed || a.Status != 200 || string(a.Body) != "stored" {
			t.Errorf("got %+v, error %v", a, err)
		}
	})
}

// Run "k" has a buffered signal, and waits for a held reply. Run "parent" waits for a sleeping child.
func TestWorkflowRunsOfAStoredSavepointAreRestored(t *testing.T) {
	withFlows(t, nil, func(t *testing.T, c flows) {
		bringSavepoint(t, c.Cluster, "testdata/savepoint-v1-workflows")
		from(t, c.Cluster, c.job("v1"), "moved")
		c.Call("t/f", "lock", "complete")
		c.post("k//start", "another input", "200 [200=released 200=early]")
		c.post("parent/result", "", "200 [200=[0=]]")
	})
}

// Older releases would misread the session's wide pane.
func TestASavepointWithSessionsHasFormat2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := deployWindows(t, start(t, windowSums(nil)), sessionsOf10)
		j.send("a", "15 1", "25 2")
		j.expect()
		moved(t, j.Cluster, j.spec(sessionsOf10), "wide")
		if s, err := checkpoint.ReadSavepoint(t.Context(), j.Storage, "wide"); err != nil || s.Format != 2 {
			t.Errorf("got %+v, error %v", s, err)
		}
	})
}

var berlinDays = abi.Windows{Kind: abi.WindowCalendar, Unit: "day", Zone: "Europe/Berlin", Size: 1, Slide: 1}

// The savepoint was taken after the first two records.
func TestCalendarWindowsOfAStoredSavepointAreRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &windowJob{Cluster: start(t, windowSums(nil)), t: t}
		j.send("a", "100000000 1", "100000001 2", "100000002 4")
		bringSavepoint(t, j.Cluster, "testdata/savepoint-v1-calendar-windows")
		from(t, j.Cluster, j.spec(berlinDays), "moved")
		j.watermark(169_200_000)
		j.expect("a 82800000-169200000/0 7")
	})
}
