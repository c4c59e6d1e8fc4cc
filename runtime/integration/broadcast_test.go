package integration_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

var reader = functions.TypeName{Namespace: "t", Name: "reader"}

// rules has a function that changes a broadcast state, "a=b" or "a", and one that tells what it finds there.
var rules = runtimetest.Module{
	{Type: "t/rule", States: []string{"rules:broadcast[string]string"}, Run: func(c *runtimetest.Call) error {
		for _, word := range strings.Fields(string(c.Value)) {
			key, value, set := strings.Cut(word, "=")
			entry := []byte(value)
			if !set {
				entry = nil
			}
			if n := c.SetEntry(0, key, entry); n != 0 {
				return fmt.Errorf("set: %d", n)
			}
			if key == "fail" {
				return fmt.Errorf("as told")
			}
		}
		return nil
	}},
	{Type: "t/reader", States: []string{"calls:int64", "own:map[string]string", "rules:broadcast[string]string"}, Run: func(c *runtimetest.Call) error {
		c.SetInt(0, c.Int(0)+1)
		c.Reply([]byte(c.Entries(1)))
		return nil
	}},
}

// keysOfAllGroups are keys of which one is in each key group of a test's job.
func keysOfAllGroups() []string {
	keys := make([]string, 16)
	for n := 0; slices.Contains(keys, ""); n++ {
		key := fmt.Sprint("k", n)
		keys[functions.GroupOf(functions.Hash([]byte(key)), len(keys))] = key
	}
	return keys
}

// Many writers change entries of their own and one that all of them change, through crashes and other parallelisms. Every key comes to find what they have
// written last, and the same in the entry of all.
func TestWhatIsBroadcastComesToEveryKeyGroupOnceAndInOneOrder(t *testing.T) {
	synctest.Test(t, broadcasts)
}

func broadcasts(t *testing.T) {
	c := start(t, rules)
	c.Deploy(c.Job("job", "v1", 3, "t/rule"))
	random := rand.New(rand.NewPCG(5, 6))
	written := map[string]string{}
	for round := range 6 {
		for n := range 300 {
			writer := fmt.Sprint("w", random.IntN(30))
			entry, value := writer+fmt.Sprint(".", random.IntN(2)), fmt.Sprint(round, ".", n)
			if random.IntN(4) == 0 {
				delete(written, entry)
				c.Broker.Produce("in", writer, []byte(entry+" all="+value))
				continue
			}
			written[entry] = value
			c.Broker.Produce("in", writer, []byte(entry+"="+value))
		}
		if round%2 == 0 {
			time.Sleep(time.Duration(random.IntN(3000)) * time.Microsecond)
			c.Crash()
			c.Start()
			running(t, c, "job")
		} else if _, err := c.Jobs.Scale(t.Context(), "job", []int{5, 1, 16}[round/2], jobmanager.DeployOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(quiet)
		all := ""
		for group, key := range keysOfAllGroups() {
			found := map[string]string{}
			for _, entry := range strings.Fields(string(c.Call("t/reader", key, "").Body)) {
				name, value, _ := strings.Cut(entry, "=")
				found[name] = value
			}
			if group == 0 {
				all = found["all"]
			}
			if found["all"] != all || all == "" {
				t.Fatalf("round %d: key group %d has %q of all, and the first %q", round, group, found["all"], all)
			}
			if delete(found, "all"); !maps.Equal(found, written) {
				t.Fatalf("round %d: key group %d has\n%v, want\n%v", round, group, found, written)
			}
		}
	}
	c.Stop()
}

// This is Flink's union list. Each rescale begins while what was given last is on its way.
func TestWhatEveryKeyHasGivenIsFoundByAllBehindARescale(t *testing.T) {
	onEveryBackend(t, rules, func(t *testing.T, c *backed) {
		c.Deploy(c.Job("job", "v1", 2, "t/rule"))
		keys := slices.Sorted(slices.Values(keysOfAllGroups()))
		for _, parallelism := range []int{5, 1} {
			var union []string
			for _, key := range keys {
				own := fmt.Sprint(key, "=", parallelism)
				c.Broker.Produce("in", key, []byte(own))
				union = append(union, own)
			}
			scale(t, c.Cluster, parallelism)
			time.Sleep(quiet)
			for _, key := range keys {
				if got, want := string(c.Call("t/reader", key, "").Body), strings.Join(union, " "); got != want {
					t.Fatalf("with %d tasks %s finds %s, want %s", parallelism, key, got, want)
				}
			}
		}
	})
}

func TestABroadcastStateIsShownAndChangedAsWhatItIs(t *testing.T) {
	synctest.Test(t, broadcastShown)
}

func broadcastShown(t *testing.T) {
	c := start(t, rules)
	c.Deploy(c.Job("job", "v1", 2))
	if got := c.Call("t/rule", "admin", "a=1 b=2"); got.Status != 204 {
		t.Fatalf("%+v", got)
	}
	if got := c.Call("t/rule", "admin", "b=3 fail"); got.Status != 500 {
		t.Fatalf("%+v", got)
	}
	c.Call("t/reader", "ann", "")
	time.Sleep(quiet)
	const want = `[{"name":"rules","type":"broadcast[string]string","present":true,"value":{"a":"1","b":"2"}}]`
	for _, read := range []jobmanager.StateRead{{State: "rules"}, {State: "rules", Committed: true}} {
		if got := shown(t, c, reader, "bob", read); got != want {
			t.Errorf("%+v: %s", read, got)
		}
	}
	page, err := c.Jobs.Keys(t.Context(), "job", reader, jobmanager.KeyRange{Limit: 10})
	if got := text(t, page.Keys); err != nil || got != `[{"key":"ann"}]` {
		t.Errorf("keys %s, error %v", got, err)
	}
	for _, edit := range []jobmanager.StateEdit{{State: "rules", Delete: true}, {State: "rules", Form: jobmanager.FormText, Value: []byte("{}")}} {
		_, err = c.Jobs.EditState(t.Context(), "job", reader, "ann", edit)
		refused(t, err, "state-value", "shared between keys")
	}
	before := checkpointOf(t, c)
	c.Call("t/rule", "admin", "b=4")
	time.Sleep(quiet)
	var changes []string
	err = c.Jobs.DiffState(t.Context(), "job", before, checkpointOf(t, c), func(v jobmanager.ValueDiff) bool {
		changes = append(changes, fmt.Sprint(v.Function, " ", v.State, " ", v.Before, " ", v.After))
		return true
	})
	if got := strings.Join(changes, ", "); err != nil || got != "weir/broadcast rules[b] 2 4" {
		t.Errorf("differences %s, error %v", got, err)
	}
	if _, err := c.Jobs.EditState(t.Context(), "job", reader, "ann", jobmanager.StateEdit{Delete: true}); err != nil {
		t.Error(err)
	}
	if got := string(c.Call("t/reader", "ann", "").Body); got != "a=1 b=4" {
		t.Errorf("after the state of a key was deleted %q", got)
	}
	c.Stop()
}

// checkpointOf is the number of the last checkpoint.
func checkpointOf(t *testing.T, c *runtimetest.Cluster) string {
	t.Helper()
	counts, err := c.Jobs.CountState(t.Context(), "job", "")
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(counts.Checkpoint)
}

func TestABroadcastStateThatIsFullTakesNoMore(t *testing.T) {
	synctest.Test(t, broadcastFull)
}

func broadcastFull(t *testing.T) {
	c := start(t, rules)
	c.Deploy(c.Job("job", "v1", 2))
	half := strings.Repeat("v", functions.BroadcastLimit(functions.DefaultKeyGroups)/2-100)
	for _, step := range []struct {
		set    string
		status int
	}{
		{"a=" + half, 204},
		{"b=" + half + " c=" + half, 500},
		{"b=" + half, 204},
		{"c=" + half, 500},
		{"a d=" + half, 204},
		{"d=" + strings.ToUpper(half), 204},
		{"d", 204},
		{"c=" + half, 204},
	} {
		if got := c.Call("t/rule", "admin", step.set); got.Status != step.status {
			t.Errorf("%.5s…: %+v, want %d", step.set, got, step.status)
		}
		time.Sleep(quiet)
	}
	if got := string(c.Call("t/reader", "ann", "").Body); len(got) != 2*(len(half)+2)+1 || got[:2] != "b=" {
		t.Errorf("%d bytes, %.5s…", len(got), got)
	}
	c.Stop()
}
