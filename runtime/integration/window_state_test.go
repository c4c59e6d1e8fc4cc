package integration_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/sdk/abi"
)

var windowSum = functions.TypeName{Namespace: "t", Name: "sum"}

// windows returns a key's window state as JSON.
func (j *windowJob) windows(key string) string {
	j.t.Helper()
	view, err := j.Jobs.State(j.t.Context(), "job", windowSum, key, jobmanager.StateRead{})
	if err != nil {
		j.t.Fatal(err)
	}
	return fmt.Sprintf("%s", view.States[0].Value)
}

func TestOpenWindowsAreShownAndCannotBeEdited(t *testing.T) {
	for want, w := range map[string]abi.Windows{
		`[{"start":"1970-01-01T00:00:00Z","end":"1970-01-01T00:01:00Z","accumulator":3}]`:           {Kind: abi.WindowSliding, Size: 60_000, Slide: 60_000},
		`[{"start":"1970-01-01T00:00:01Z","end":"1970-01-01T00:00:03Z","messages":[1,2]}]`:          {Kind: abi.WindowSession, Size: 1000, Full: true},
		`[{"start":"1970-01-01T00:00:01Z","end":"1970-01-01T00:00:02.001Z","accumulator":3}]`:       {Kind: abi.WindowCount, Size: 3, Slide: 3},
		`[{"start":"1969-12-01T00:00:00-05:00","end":"1970-01-01T00:00:00-05:00","accumulator":3}]`: {Kind: abi.WindowCalendar, Size: 1, Slide: 1, Unit: "month", Zone: "America/New_York"},
	} {
		synctest.Test(t, func(t *testing.T) {
			j := deployWindows(t, start(t, windowSums(nil)), w)
			j.send("k", "1000 1", "2000 2")
			j.expect()
			for _, edit := range []jobmanager.StateEdit{{State: "window", Form: jobmanager.FormJSON, Value: []byte("100")}, {State: "window", Delete: true}, {Delete: true}} {
				if _, err := j.Jobs.EditState(t.Context(), "job", windowSum, "k", edit); err == nil || !strings.Contains(err.Error(), "open windows") {
					t.Errorf("%+v: got %v, want a refusal", edit, err)
				}
			}
			if got := j.windows("k"); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			for _, values := range []bool{false, true} {
				page, err := j.Jobs.Keys(t.Context(), "job", windowSum, jobmanager.KeyRange{Limit: 10, Values: values})
				if err != nil || len(page.Keys) != 1 || page.Keys[0].Key != "k" || values && fmt.Sprintf("%s", page.Keys[0].States["window"]) != want {
					t.Errorf("%s: listed %+v, error %v", w.Layout(), page.Keys, err)
				}
			}
			j.Stop()
		})
	}
}

func TestADiffShowsWindowBoundsAndAccumulators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := deployWindows(t, start(t, windowSums(nil)), abi.Windows{Kind: abi.WindowSliding, Size: 60_000, Slide: 60_000})
		for _, name := range []string{"before", "after"} {
			j.send("k", "61000 1")
			j.expect()
			if _, err := j.Jobs.CreateSavepoint(t.Context(), "job", name); err != nil {
				t.Fatal(err)
			}
		}
		got := ""
		err := j.Jobs.DiffState(t.Context(), "job", "before", "after", func(d jobmanager.ValueDiff) bool {
			got += fmt.Sprintf("%s %s %s %s", d.Key, d.State, d.Before, d.After)
			return true
		})
		if want := "k window[1970-01-01T00:01:00Z/1970-01-01T00:02:00Z] 1 2"; err != nil || got != want {
			t.Errorf("got %q and error %v, want %q", got, err, want)
		}
		j.Stop()
	})
}
