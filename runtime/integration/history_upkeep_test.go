package integration_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

func keepHistoryOfBoth(j *functions.Job) {
	j.History = functions.History{Functions: []string{"t/a", "t/b"}, HistoryLimit: functions.HistoryLimit{Last: 20, KeepFor: time.Hour}}
	j.RestorePoints.Disabled = true
}

// wantHistoryKinds compares the kinds of a key's entries. A gap is followed by its count.
func wantHistoryKinds(t *testing.T, c *runtimetest.Cluster, function, key, want string) {
	t.Helper()
	time.Sleep(2 * time.Second)
	name, _ := functions.ParseTypeName(function)
	h, err := c.Jobs.KeyHistory(t.Context(), "job", name, key, "")
	var kinds []string
	for _, e := range h.Entries {
		if e.Kind == "gap" {
			e.Kind += fmt.Sprint(e.Count)
		}
		kinds = append(kinds, e.Kind)
	}
	if got := strings.Join(kinds, " "); err != nil || got != want {
		t.Errorf("history of %s %s: got %q, %v; want %q", function, key, got, err, want)
	}
}

func changeOutsideInvocations(t *testing.T, c *runtimetest.Cluster) {
	t.Helper()
	if _, err := c.Jobs.EditState(t.Context(), "job", observedType, "ann", jobmanager.StateEdit{State: "n", Form: jobmanager.FormText, Value: []byte("7")}); err != nil {
		t.Fatal(err)
	}
	rows := strings.NewReader(`{"key":"ann","n":8}` + "\n" + `{"key":"new","n":9}`)
	if _, err := c.Jobs.ImportState(t.Context(), jobmanager.KeyEdit{Job: "job", Function: observedType}, rows, jobmanager.FileOptions{}); err != nil {
		t.Fatal(err)
	}
	mustRestoreKeys(t, c, observedType, "good", "ann")
}

func TestEditsImportsAndKeyRestoresLeaveAMarker(t *testing.T) {
	withObserved(t, keepHistoryOfBoth, func(t *testing.T, c *runtimetest.Cluster) {
		c.Call("t/a", "ann", "first")
		c.Call("t/a", "bob", "first")
		saveAsGood(t, c)
		c.Call("t/a", "ann", "second")
		changeOutsideInvocations(t, c)
		c.Call("t/a", "ann", "third")
		c.Call("t/a", "new", "first")
		wantHistoryKinds(t, c, "t/a", "ann", "invocation invocation edit import key-restore invocation")
		wantHistoryKinds(t, c, "t/a", "new", "import invocation")
		wantHistoryKinds(t, c, "t/a", "bob", "invocation")
	})
}

func TestARemoteFunctionGetsMarkers(t *testing.T) {
	withRemote(t, 2, "", func(t *testing.T, w *remoteWorld) {
		w.job.History = functions.History{Functions: []string{"t/a"}, HistoryLimit: functions.HistoryLimit{Last: 2, KeepFor: time.Hour}}
		w.Deploy(w.job)
		for _, function := range []functions.TypeName{remoteA, {Namespace: "t", Name: "b"}} {
			w.Call(function.String(), "k", "count")
			if _, err := w.Jobs.EditState(t.Context(), "job", function, "k", jobmanager.StateEdit{State: "count", Value: []byte("40"), Form: jobmanager.FormText}); err != nil {
				t.Fatal(err)
			}
			options := jobmanager.FileOptions{Types: map[string]string{"count": "io.statefun.types/long"}}
			if _, err := w.Jobs.ImportState(t.Context(), jobmanager.KeyEdit{Job: "job", Function: function}, strings.NewReader("key,count\nk,41"), options); err != nil {
				t.Fatal(err)
			}
		}
		wantHistoryKinds(t, w.Cluster, "t/a", "k", "gap1 edit import")
		wantHistoryKinds(t, w.Cluster, "t/b", "k", "")
	})
}

func TestAnErasureRemovesHistoryAndSaysWhenCopiesExpire(t *testing.T) {
	withObserved(t, keepHistoryOfBoth, func(t *testing.T, c *runtimetest.Cluster) {
		erase := func(function functions.TypeName, key string) (removed int, advice string) {
			erased, err := c.Jobs.Erase(t.Context(), "job", jobmanager.Erasure{Function: function, Keys: []string{key}, Purge: true})
			if err != nil {
				t.Fatal(err)
			}
			for _, copied := range erased.Remaining {
				if copied.Kind == "history" {
					advice = copied.Advice
				}
			}
			return erased.Removed["history"], advice
		}
		c.Call("t/a", "ann", "first")
		expiry := time.Now().Add(time.Hour).UTC().Format("2006-01-02 15:04:")
		c.Call("t/a", "ann", "send bob")
		wantHistoryKinds(t, c, "t/b", "bob", "invocation")
		if removed, advice := erase(observedType, "ann"); removed != 2 || !strings.Contains(advice, "expire by "+expiry) {
			t.Errorf("removed %d entries, and said %q", removed, advice)
		}
		wantHistoryKinds(t, c, "t/a", "ann", "")
		wantHistoryKinds(t, c, "t/b", "bob", "invocation")
		if removed, advice := erase(functions.TypeName{}, "bob"); removed != 1 || advice != "" {
			t.Errorf("removed %d entries, and said %q although no other key has history", removed, advice)
		}
	})
}

func TestHistoryStopsAt80PercentOfTheQuota(t *testing.T) {
	withObserved(t, keepHistoryOfBoth, func(t *testing.T, c *runtimetest.Cluster) {
		used := func() int64 {
			time.Sleep(2 * time.Second)
			view, err := c.Jobs.Quota(t.Context(), "default")
			if err != nil {
				t.Fatal(err)
			}
			return view.Used.Storage
		}
		limit := func(bytes int64) {
			if _, err := c.Jobs.SetQuota(t.Context(), "default", functions.Quota{Storage: bytes}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
		}
		c.Call("t/a", "ann", "first")
		saveAsGood(t, c)
		const quota = 200_000
		limit(quota)
		for i := range 400 { // their history would take twice the quota
			if answer := c.Call("t/a", fmt.Sprint(i%40), strings.Repeat("x", 1000)); answer.Status != http.StatusNoContent {
				t.Fatalf("request %d: %+v", i, answer)
			}
		}
		full := used()
		if full < quota*75/100 || full > quota*83/100 {
			t.Errorf("the namespace stores %d of %d bytes", full, quota)
		}
		limit(full * 100 / 85)
		c.Call("t/a", "ann", "skipped")
		changeOutsideInvocations(t, c)
		limit(full * 100 / 75)
		c.Call("t/a", "ann", "recorded")
		wantHistoryKinds(t, c, "t/a", "ann", "invocation gap4 invocation")

		limit(full / 2)
		if answer := c.Call("t/a", "other", "grow"); answer.Problem == nil || !strings.Contains(answer.Problem.Detail, "weir history delete") {
			t.Fatalf("over the quota: %+v", answer)
		}
		for _, d := range []jobmanager.HistoryDeletion{{DryRun: true}, {Function: functions.TypeName{Namespace: "t", Name: "b"}}, {}} {
			deleted, err := c.Jobs.DeleteHistory(t.Context(), "job", d)
			keys := map[bool]int64{true: 41}[d.Function.Name == ""]
			if err != nil || deleted.Functions["t/a"].Keys != keys || (deleted.Checkpoint == 0) != d.DryRun {
				t.Errorf("%+v: %+v, %v", d, deleted, err)
			}
		}
		if left := used(); left > full/10 {
			t.Errorf("%d of %d bytes are left", left, full)
		}
		next := tailKey(t, c, "0")
		c.Call("t/a", "0", "again")
		if got := next(2 * time.Second).Invocations; !slices.ContainsFunc(got, func(in jobmanager.Invocation) bool { return in.States[0].After.Text == "11" }) {
			t.Errorf("the key has lost its count: %+v", got)
		}
		wantHistoryKinds(t, c, "t/a", "0", "invocation")
	})
}
