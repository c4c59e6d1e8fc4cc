package integration_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

var shelf = functions.TypeName{Namespace: "t", Name: "shelf"}

// shelves has two maps beside a value. Each word of a message is done: "a+b=c" sets b to c in map a, "a-b" deletes it, "a" tells all of it, "a?b" tells b, "fail" fails; the
// reply has what the words tell.
var shelves = runtimetest.Module{{Type: "t/shelf", States: []string{"first:map[string]string", "calls:int64", "second:map[string]string"}, Run: func(c *runtimetest.Call) error {
	var told []string
	for _, word := range strings.Fields(string(c.Value)) {
		index := strings.Index("01", word[:1])
		entry := word[1:]
		switch {
		case word == "fail":
			return errors.New("as told")
		case entry == "":
			told = append(told, "{"+c.Entries(index)+"}")
		case entry[0] == '+':
			key, value, _ := strings.Cut(entry[1:], "=")
			if n := c.SetEntry(index, key, []byte(value)); n != 0 {
				return fmt.Errorf("set: %d", n)
			}
		case entry[0] == '-':
			c.SetEntry(index, entry[1:], nil)
		case entry[0] == '?':
			told = append(told, string(c.Entry(index, entry[1:])))
		}
	}
	c.SetInt(0, c.Int(0)+1)
	c.Reply([]byte(strings.Join(told, " ")))
	return nil
}}}

func TestAMapKeepsWhatCallsThatSucceededHaveSet(t *testing.T) {
	c := start(t, shelves)
	c.Deploy(c.Job("job", "v1", 2))
	for _, step := range []struct{ do, want string }{
		{"0 0+b=1 0+a=2 0", "{} {a=2 b=1}"},
		{"0+c=3 0-a fail", ""},
		{"0 1", "{a=2 b=1} {}"},
		{"0-a 0-none 0+b=4 1+x= 0 1", "{b=4} {x=}"},
		{"0+long=" + strings.Repeat("v", 100) + " 0-b 0-long 0 0+b=5", "{}"},
	} {
		if got := string(c.Call("t/shelf", "ann", step.do).Body); got != step.want {
			t.Errorf("%s: %q, want %q", step.do, got, step.want)
		}
	}
	c.Crash()
	c.Start()
	running(t, c, "job")
	if got := string(c.Call("t/shelf", "ann", "0 1").Body); got != "{b=5} {x=}" {
		t.Errorf("after a crash %q", got)
	}
	const want = `{"name":"first","type":"map[string]string","present":true,"value":{"b":"5"}}`
	for _, read := range []jobmanager.StateRead{{State: "first"}, {State: "first", Committed: true}} {
		if got := shown(t, c, shelf, "ann", read); got != "["+want+"]" {
			t.Errorf("%+v: %s", read, got)
		}
	}
	page, err := c.Jobs.Keys(t.Context(), "job", shelf, jobmanager.KeyRange{Limit: 10, Values: true})
	if got := text(t, page.Keys); err != nil || got != `[{"key":"ann","states":{"calls":5,"first":{"b":"5"},"second":{"x":""}}}]` {
		t.Errorf("keys %s, error %v", got, err)
	}
	counts, err := c.Jobs.CountState(t.Context(), "job", "")
	if f := counts.Functions[0]; err != nil || f.Keys != 1 || f.Values != 3 {
		t.Errorf("counts %+v, error %v", f, err)
	}
	_, err = c.Jobs.EditState(t.Context(), "job", shelf, "ann", jobmanager.StateEdit{State: "first", Form: jobmanager.FormText, Value: []byte("{}")})
	refused(t, err, "state-value", "is map[string]string")
	if _, err := c.Jobs.EditState(t.Context(), "job", shelf, "ann", jobmanager.StateEdit{State: "first", Delete: true}); err != nil {
		t.Error(err)
	}
	if got := string(c.Call("t/shelf", "ann", "0 1").Body); got != "{} {x=}" {
		t.Errorf("after it was deleted %q", got)
	}
	c.Stop()
}

func TestACallSetsSoManyEntriesAndNoMore(t *testing.T) {
	c := start(t, shelves)
	c.Deploy(c.Job("job", "v1", 1))
	var words strings.Builder
	for n := range 16_200 {
		fmt.Fprintf(&words, "0+%d ", n)
	}
	heap := func() uint64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // what is in pools outlasts one
		runtime.ReadMemStats(&stats)
		return stats.HeapAlloc
	}
	before := heap()
	// With its key each has some 2000 bytes, and all have less than 32 MiB but for what is kept of them beside.
	if got := c.Call("t/shelf", strings.Repeat("k", 2000), words.String()); got.Status != 500 || !strings.Contains(got.Problem.Detail, fmt.Sprint("set: ", abi.MapFull)) {
		t.Errorf("%+v", got)
	}
	c.Call("t/shelf", "ann", "0+a=1")
	if grown := int64(heap() - before); grown > 16<<20 {
		t.Errorf("%d bytes are kept after the next call", grown)
	}
}

// A list of keys that is there already is kept up to date, but not at any price.
func TestEntriesThatComeInFrontOfOthersArePaidFor(t *testing.T) {
	c := start(t, shelves)
	c.Deploy(c.Job("job", "v1", 1))
	var words strings.Builder
	for n := range 2000 {
		fmt.Fprintf(&words, "0+%d ", 9999-n)
	}
	listed, fresh := c.Call("t/shelf", "ann", "0 "+words.String()+"0"), c.Call("t/shelf", "bob", words.String()+"0")
	if listed.Fuel != fresh.Fuel {
		t.Errorf("%d units with a list of the keys, %d without", listed.Fuel, fresh.Fuel)
	}
	if entries := strings.Fields(string(fresh.Body)); string(listed.Body) != "{} "+string(fresh.Body) || len(entries) != 2000 || !slices.IsSorted(entries[1:]) {
		t.Errorf("%.100q with a list of the keys, %.100q without", listed.Body, fresh.Body)
	}
}

func TestAFewEntriesInFrontOfManyCostNoMoreThanBehindThem(t *testing.T) {
	c := start(t, shelves)
	c.Deploy(c.Job("job", "v1", 1))
	var many, front, behind strings.Builder
	for n := range 1000 {
		fmt.Fprintf(&many, "0+%d ", 1000+n)
	}
	for n := range 5 {
		fmt.Fprintf(&front, " 0+%04d 0", 9-n)
		fmt.Fprintf(&behind, " 0+%d 0", 9000+n)
	}
	first, last := c.Call("t/shelf", "ann", many.String()+"0"+front.String()), c.Call("t/shelf", "bob", many.String()+"0"+behind.String())
	if first.Status != 200 || first.Fuel != last.Fuel {
		t.Errorf("status %d, %d units in front, %d behind", first.Status, first.Fuel, last.Fuel)
	}
}

// Many calls at once, of which some fail, agree with maps of Go, through other parallelisms.
func TestMapsAgreeWithThoseOfGo(t *testing.T) {
	synctest.Test(t, mapsAgree)
}

func mapsAgree(t *testing.T) {
	c := start(t, shelves)
	c.Deploy(c.Job("job", "v1", 1, "t/shelf"))
	random := rand.New(rand.NewPCG(3, 4))
	want := map[string]map[string]string{}
	for round := range 4 {
		for n := range 2000 {
			address, key := fmt.Sprint("k", random.IntN(5)), fmt.Sprint(random.IntN(40))
			if want[address] == nil {
				want[address] = map[string]string{}
			}
			word, value := "0+"+key+"="+fmt.Sprint(n), fmt.Sprint(n)
			if random.IntN(2) == 0 {
				word = "0-" + key
			}
			fails := random.IntN(7) == 0
			if !fails && word[1] == '+' {
				want[address][key] = value
			} else if !fails {
				delete(want[address], key)
			}
			if fails {
				word += " fail"
			}
			// What was read before tells nothing of an entry with another key, of another map, or in a later batch.
			word = []string{"", "", "0?" + key + " ", "1?" + key + " ", "0?7 "}[random.IntN(5)] + word
			c.Broker.Produce("in", address, []byte(word))
		}
		time.Sleep(quiet)
		for address, entries := range want {
			got := string(c.Call("t/shelf", address, "0").Body)
			view, err := c.Jobs.State(t.Context(), "job", shelf, address, jobmanager.StateRead{State: "first"})
			if err != nil || len(strings.Fields(got)) != max(1, len(entries)) {
				t.Fatalf("round %d: %s has %s, want %v; error %v", round, address, got, entries, err)
			}
			if shown := text(t, view.States[0].Value); shown != text(t, entries) {
				t.Fatalf("round %d: %s is %s, want %s", round, address, shown, text(t, entries))
			}
		}
		if _, err := c.Jobs.Scale(t.Context(), "job", []int{3, 2, 5, 1}[round], jobmanager.DeployOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	c.Stop()
}
