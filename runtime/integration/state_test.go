package integration_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

var (
	account = functions.TypeName{Namespace: "t", Name: "account"}
	visitor = functions.TypeName{Namespace: "t", Name: "visitor"}
)

// bank has a function with a state of each type, which adds to the first and keeps what else it is told; and one of a single state.
var bank = runtimetest.Module{
	{Type: "t/account", States: []string{"sum:int64", "name:string", "profile:json", "raw"}, Run: func(c *runtimetest.Call) error {
		add, err := strconv.ParseInt(string(c.Value), 10, 64)
		if err != nil {
			return err
		}
		c.SetInt(0, c.Int(0)+add)
		if c.States[1] == nil {
			c.Set(1, []byte("Ann"))
			c.Set(2, []byte(`{"vip":true}`))
			c.Set(3, []byte{0xFF, 0})
		}
		c.Reply(strconv.AppendInt(nil, c.Int(0), 10))
		return nil
	}},
	{Type: "t/visitor", States: []string{"seen:int64"}, Run: func(c *runtimetest.Call) error {
		c.SetInt(0, c.Int(0)+1)
		c.Reply(nil)
		return nil
	}},
}

// shown is what is shown of a key's states, as JSON.
func shown(t *testing.T, c *runtimetest.Cluster, function functions.TypeName, key string, read jobmanager.StateRead) string {
	t.Helper()
	view, err := c.Jobs.State(t.Context(), "job", function, key, read)
	if err != nil {
		t.Fatalf("state of %s %q: %v", function, key, err)
	}
	return text(t, view.States)
}

func text(t *testing.T, v any) string {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

const annHas7 = `[{"name":"sum","type":"int64","present":true,"value":7},{"name":"name","type":"string","present":true,"value":"Ann"},` +
	`{"name":"profile","type":"json","present":true,"value":{"vip":true}},{"name":"raw","type":"bytes","present":true,"value":"/wA="}]`

func TestStateIsShownAsItsTypesSay(t *testing.T) {
	onEveryBackend(t, bank, shownAsTypesSay)
}

func shownAsTypesSay(t *testing.T, backed *backed) {
	c := backed.Cluster
	c.Deploy(c.Job("job", "v1", 2))
	c.Call("t/account", "ann", "7")
	for _, read := range []jobmanager.StateRead{{}, {Committed: true}} {
		if got := shown(t, c, account, "ann", read); got != annHas7 {
			t.Errorf("%+v: %s", read, got)
		}
		read.State = "sum"
		if got := shown(t, c, account, "ann", read); got != `[{"name":"sum","type":"int64","present":true,"value":7}]` {
			t.Errorf("%+v: %s", read, got)
		}
		for _, absent := range []struct {
			job, state, key, problem string
			function                 functions.TypeName
		}{
			{"nobody", "", "ann", "unknown-job", account},
			{"job", "", "ann", "unknown-function", functions.TypeName{Namespace: "t", Name: "nobody"}},
			{"job", "count", "ann", "unknown-state", account},
			{"job", "", "bob", "unknown-key", account},
			{"job", "", "ann", "unknown-key", visitor},
			{"job", "", "", "bad-key", account},
			{"job", "", strings.Repeat("k", 1<<15+1), "bad-key", account},
		} {
			read.State = absent.state
			_, err := c.Jobs.State(t.Context(), absent.job, absent.function, absent.key, read)
			refused(t, err, absent.problem)
		}
	}
}

func TestStateIsReadWhileTheJobGetsOtherTasks(t *testing.T) {
	onEveryBackend(t, bank, readWhileScaled)
}

func readWhileScaled(t *testing.T, c *backed) {
	c.Deploy(c.Job("job", "v1", 2))
	const keys = 4
	done := make(chan error, keys)
	for key := range keys {
		go func() {
			call := &router.Call{Namespace: "default", Type: "t/account", Key: []byte(strconv.Itoa(key))}
			for n := 1; n <= 40; n++ {
				answer, err := router.Answer{Status: 503}, error(nil)
				for call.Body = []byte("1"); answer.Status == 503 && err == nil; call.Body = []byte("0") { // the first may have taken effect
					if answer, err = c.Tasks.Dispatch(t.Context(), call); answer.Status == 503 {
						time.Sleep(time.Millisecond) // or the bubble's clock would stand
					}
				}
				sum, _ := strconv.Atoi(string(answer.Body))
				view, unread := c.Jobs.State(t.Context(), "job", account, strconv.Itoa(key), jobmanager.StateRead{})
				if err != nil || unread != nil || view.States[0].Value != int64(sum) {
					done <- fmt.Errorf("call %d of key %d: %+v %v, and then %+v %v", n, key, answer, err, view, unread)
					return
				}
			}
			done <- nil
		}()
	}
	for _, parallelism := range []int{4, 1, 8, 3} {
		if _, err := c.Jobs.Scale(t.Context(), "job", parallelism, jobmanager.DeployOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for range keys {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

func TestACheckpointIsReadWithoutTasks(t *testing.T) {
	for name, inline := range map[string]int{"in the manifest": 0, "in files": -1} {
		t.Run(name, func(t *testing.T) {
			c := startInline(t, bank, inline)
			c.Deploy(c.Job("job", "v1", 2))
			c.Call("t/account", "ann", "7")
			if _, err := c.Jobs.StopWithSavepoint(t.Context(), "job", "seven"); err != nil {
				t.Fatal(err)
			}
			if got := shown(t, c, account, "ann", jobmanager.StateRead{Committed: true}); got != annHas7 {
				t.Errorf("%s", got)
			}
			_, err := c.Jobs.State(t.Context(), "job", account, "ann", jobmanager.StateRead{})
			refused(t, err, "job-at-rest", "weir restart job")
			if _, err := c.Jobs.Resume(t.Context(), "job"); err != nil {
				t.Fatal(err)
			}
			running(t, c, "job")
			c.Call("t/account", "ann", "1")
			if got := shown(t, c, account, "ann", jobmanager.StateRead{At: "seven"}); got != annHas7 {
				t.Errorf("in the savepoint: %s", got)
			}
			_, err = c.Jobs.State(t.Context(), "job", account, "ann", jobmanager.StateRead{At: "1000000"})
			refused(t, err, "unknown-checkpoint")
			_, err = c.Jobs.State(t.Context(), "job", account, "ann", jobmanager.StateRead{At: "eight"})
			refused(t, err, "unknown-savepoint")
		})
	}
}

// pages reads all pages of a function's keys; between them happens.
func pages(t *testing.T, c *runtimetest.Cluster, r jobmanager.KeyRange, between func(page int)) (keys []string) {
	t.Helper()
	for n := 0; ; n++ {
		page, err := c.Jobs.Keys(t.Context(), "job", account, r)
		if err != nil || len(page.Keys) > r.Limit {
			t.Fatalf("%d keys of at most %d, %v", len(page.Keys), r.Limit, err)
		}
		for _, k := range page.Keys {
			keys = append(keys, k.Key)
		}
		if !page.More {
			return keys
		}
		r.After = page.Last
		between(n)
	}
}

func TestKeysAreListedOnceThoughOthersComeBetweenPages(t *testing.T) {
	onEveryBackend(t, bank, listedOnce)
}

func listedOnce(t *testing.T, backed *backed) {
	c := backed.Cluster
	c.Deploy(c.Job("job", "v1", 3))
	var want []string
	for i := range 60 {
		key := fmt.Sprintf("a%d", i)
		if i%10 == 9 {
			key = "\xFF" + key // no text
		}
		want = append(want, key)
		c.Call("t/account", key, "1")
		c.Call("t/visitor", "of another function", "")
		c.Call("t/account", "b"+strconv.Itoa(i), "1")
	}
	slices.Sort(want)
	for _, limit := range []int{1, 7, 1000} {
		var got []string
		for _, prefix := range []string{"a", "\xFF"} {
			got = append(got, pages(t, c, jobmanager.KeyRange{Prefix: prefix, Limit: limit}, func(page int) {
				c.Call("t/account", fmt.Sprintf("c%d-%d-%x", limit, page, prefix), "1")
			})...)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("pages of %d: %q", limit, got)
		}
	}
	var all, exported []string
	all = pages(t, c, jobmanager.KeyRange{Limit: 10}, func(int) {})
	err := c.Jobs.EachKey(t.Context(), "job", account, jobmanager.KeyRange{Values: true}, func(k jobmanager.KeyView) bool {
		exported = append(exported, k.Key)
		if got := text(t, k.States); got != `{"name":"Ann","profile":{"vip":true},"raw":"/wA=","sum":1}` || !strings.Contains(k.Key, "\xFF") != (k.Bytes == nil) {
			t.Errorf("%+v: %s", k, got)
		}
		return true
	})
	if err != nil || !slices.Equal(all, exported) {
		t.Errorf("%v: %d keys are exported, and %d listed", err, len(exported), len(all))
	}
	counts, err := c.Jobs.CountState(t.Context(), "job", "")
	if err != nil || len(counts.Functions) != 2 {
		t.Fatalf("%+v %v", counts, err)
	}
	n := int64(len(all))
	if f := counts.Functions[0]; f.Function != "t/account" || f.Keys != n || f.Values != 4*n {
		t.Errorf("%+v, want %d keys", f, n)
	}
	if f := counts.Functions[1]; f != (jobmanager.FunctionCount{Function: "t/visitor", Keys: 1, Values: 1, Bytes: int64(len("of another function")) + 8}) {
		t.Errorf("%+v", f)
	}
}

func TestDifferencesOfCheckpointsAndSavepointsAreListedByKey(t *testing.T) {
	c := start(t, bank)
	c.Deploy(c.Job("job", "v1", 2))
	c.Call("t/account", "ann", "7")
	c.Call("t/visitor", "bob", "")
	if _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "before"); err != nil {
		t.Fatal(err)
	}
	c.Call("t/account", "ann", "1")
	edit(t, c, visitor, "bob", jobmanager.StateEdit{Delete: true})
	now := c.Call("t/visitor", "cid", "").Epoch
	var got []string
	err := c.Jobs.DiffState(t.Context(), "job", "before", strconv.FormatUint(now, 10), func(d jobmanager.ValueDiff) bool {
		got = append(got, fmt.Sprintf("%s %s %s: %v, %v", d.Function, d.Key, d.State, d.Before, d.After))
		return true
	})
	slices.Sort(got)
	want := []string{"t/account ann sum: 7, 8", "t/visitor bob seen: 1, <nil>", "t/visitor cid seen: <nil>, 1"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%q %v", got, err)
	}
	c.Modules["v2"] = chain
	other := c.Job("other", "v2", 1)
	c.Deploy(other)
	err = c.Jobs.DiffState(t.Context(), "other", "before", "before", func(jobmanager.ValueDiff) bool { return true })
	refused(t, err, "savepoint-of-another-job", "savepoint before belongs to job job")

	for _, name := range []string{"job", "other"} {
		if _, err := c.Jobs.Stop(t.Context(), name); err != nil {
			t.Fatal(err)
		}
		if err := c.Jobs.Delete(t.Context(), name); err != nil {
			t.Fatal(err)
		}
	}
	c.Deploy(c.Job("job", "v2", 1))
	err = c.Jobs.DiffState(t.Context(), "job", "before", "before", func(jobmanager.ValueDiff) bool { return true })
	refused(t, err, "savepoint-of-another-job", "belongs to a deleted job with the same name", "weir sql --savepoint before")
}

func edit(t *testing.T, c *runtimetest.Cluster, function functions.TypeName, key string, e jobmanager.StateEdit) jobmanager.StateView {
	t.Helper()
	view, err := c.Jobs.EditState(t.Context(), "job", function, key, e)
	if err != nil {
		t.Fatalf("edit %q: %v", key, err)
	}
	return view
}

func TestStateIsEditedInPlaceOfItsFunctionAndTheEventsSayWhoAsked(t *testing.T) {
	onEveryBackend(t, bank, editedInPlace)
}

func editedInPlace(t *testing.T, backed *backed) {
	c := backed.Cluster
	c.Deploy(c.Job("job", "v1", 2))
	c.Call("t/account", "ann", "7")
	set := jobmanager.StateEdit{State: "sum", Form: jobmanager.FormText, Value: []byte("41"), By: "joe"}
	for range 2 {
		if v := edit(t, c, account, "ann", set); v.States[0].Value != int64(41) || v.Checkpoint == 0 {
			t.Errorf("%+v", v)
		}
	}
	if got := c.Call("t/account", "ann", "1"); string(got.Body) != "42" {
		t.Errorf("%+v", got)
	}
	edit(t, c, account, "ann", jobmanager.StateEdit{State: "profile", Delete: true, By: "joe"})
	c.Crash()
	c.Start()
	running(t, c, "job")
	if got := shown(t, c, account, "ann", jobmanager.StateRead{State: "sum"}); !strings.Contains(got, "42") {
		t.Errorf("after a crash: %s", got)
	}
	_, err := c.Jobs.State(t.Context(), "job", account, "ann", jobmanager.StateRead{State: "profile"})
	refused(t, err, "unknown-key")
	edit(t, c, account, "ann", jobmanager.StateEdit{Delete: true, By: "joe"})
	_, err = c.Jobs.State(t.Context(), "job", account, "ann", jobmanager.StateRead{})
	refused(t, err, "unknown-key")
	events, err := c.Jobs.Events(t.Context(), "job", 0, false)
	var said []string
	for _, e := range events {
		if strings.HasPrefix(e.Kind, "state-") {
			said = append(said, e.Kind+": "+e.Detail)
		}
	}
	want := []string{
		`state-set: sum of t/account "ann", requested by joe`, `state-set: sum of t/account "ann", requested by joe`,
		`state-deleted: profile of t/account "ann", requested by joe`, `state-deleted: sum, name, profile, raw of t/account "ann", requested by joe`,
	}
	if err != nil || !slices.Equal(said, want) {
		t.Errorf("%q %v", said, err)
	}
}

func TestAValueIsSetInEachForm(t *testing.T) {
	c := start(t, bank)
	c.Deploy(c.Job("job", "v1", 1))
	for _, v := range []struct {
		state, value string
		form         jobmanager.ValueForm
		want         any // nil: it is refused
	}{
		{"sum", "-5", jobmanager.FormText, int64(-5)},
		{"sum", "9007199254740993", jobmanager.FormJSON, int64(9007199254740993)},
		{"sum", "\x01\x01\x00\x00\x00\x00\x00\x00", jobmanager.FormStored, int64(257)},
		{"sum", "\x01", jobmanager.FormStored, nil},
		{"sum", "5.5", jobmanager.FormJSON, nil},
		{"sum", `"5"`, jobmanager.FormJSON, nil},
		{"name", "5", jobmanager.FormText, "5"},
		{"name", `"a\nb"`, jobmanager.FormJSON, "a\nb"},
		{"name", "5", jobmanager.FormJSON, nil},
		{"name", "", jobmanager.FormStored, ""},
		{"profile", `{"a":1}`, jobmanager.FormText, json.RawMessage(`{"a":1}`)},
		{"profile", `{"a":1`, jobmanager.FormStored, nil},
		{"profile", `{"a":1`, jobmanager.FormJSON, nil},
		{"raw", "AAE=", jobmanager.FormText, []byte{0, 1}},
		{"raw", `"AAE="`, jobmanager.FormJSON, []byte{0, 1}},
		{"raw", "AAE", jobmanager.FormText, nil},
		{"raw", "AAE", jobmanager.FormStored, []byte("AAE")},
	} {
		view, err := c.Jobs.EditState(t.Context(), "job", account, "ann", jobmanager.StateEdit{State: v.state, Form: v.form, Value: []byte(v.value)})
		if v.want == nil {
			refused(t, err, "state-value", v.state, "nothing was changed")
			continue
		}
		at := slices.IndexFunc(view.States, func(s jobmanager.StateValue) bool { return s.Name == v.state })
		if err != nil || !reflect.DeepEqual(view.States[at].Value, v.want) {
			t.Errorf("%s as %s %q: %+v %v", v.state, v.form, v.value, view, err)
		}
	}
	for state, problem := range map[string]string{"count": "unknown-state", "": "unknown-state"} {
		_, err := c.Jobs.EditState(t.Context(), "job", account, "ann", jobmanager.StateEdit{State: state, Form: jobmanager.FormText, Value: []byte("1")})
		refused(t, err, problem)
	}
}

func TestAnEditThatTheEventsCannotTakeIsNotMade(t *testing.T) {
	c := start(t, bank)
	c.Deploy(c.Job("job", "v1", 1))
	c.Call("t/account", "ann", "7")
	c.Fault(func(step, name string) error {
		if strings.HasPrefix(name, "history/") {
			return errors.New("the disk is full")
		}
		return nil
	})
	set := jobmanager.StateEdit{State: "sum", Form: jobmanager.FormText, Value: []byte("41"), By: "joe"}
	_, err := c.Jobs.EditState(t.Context(), "job", account, "ann", set)
	refused(t, err, "edit-not-recorded", "nothing was changed")
	c.Fault(nil)
	if got := shown(t, c, account, "ann", jobmanager.StateRead{}); got != annHas7 {
		t.Errorf("%s", got)
	}
}
