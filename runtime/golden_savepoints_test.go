package runtime_test

import (
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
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
