package integration_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore"
)

// expiring is a module like another one, in which entries of some maps or lists go so many ms after they were set.
func expiring(m runtimetest.Module, millis int64, states ...string) runtimetest.Module {
	f := m[0]
	f.Expires = map[string]*functions.Expiry{}
	for _, state := range states {
		f.Expires[state] = &functions.Expiry{After: functions.AfterWrite, Millis: millis}
	}
	return runtimetest.Module{f}
}

// step is a call some ms after the one before, and what it is to answer.
type step struct {
	wait     time.Duration
	do, want string
}

func does(t *testing.T, c *runtimetest.Cluster, function string, steps ...step) {
	t.Helper()
	for i, s := range steps {
		time.Sleep(s.wait * time.Millisecond)
		if got := string(c.Call(function, "ann", s.do).Body); got != s.want {
			t.Errorf("step %d, %d ms later: %s: %q, want %q", i, s.wait, s.do, got, s.want)
		}
	}
}

func TestAnEntryOfAMapGoesWhenItsTimeIsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, expiring(shelves, 1000, "first"))
		c.Deploy(c.Job("job", "v1", 2))
		does(t, c, "t/shelf",
			step{0, "0+a=1 0+b=1 1+x=1 0", "{a=1 b=1}"},
			step{500, "0+b=2 0+c=2 0", "{a=1 b=2 c=2}"},
			step{499, "0", "{a=1 b=2 c=2}"},
			step{1, "0", "{b=2 c=2}"},
			step{0, "0-a 0-b 0", "{c=2}"},
			step{0, "0+a=3 0", "{a=3 c=2}"}, // at 1000
		)
		if got, want := shown(t, c, shelf, "ann", jobmanager.StateRead{State: "first"}), `[{"name":"first","type":"map[string]string","present":true,"value":{"a":"3","c":"2"}}]`; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		c.Crash()
		c.Start()
		running(t, c, "job")
		does(t, c, "t/shelf", step{0, "0", "{a=3 c=2}"}, step{500, "0", "{a=3}"}, step{500, "0 1", "{} {x=1}"},
			step{0, "0+a=4 0", "{a=4}"}, step{900, "0+a=5 0", "{a=5}"}, step{900, "0", "{a=5}"}) // also when no key comes or goes
		c.Stop()
	})
}

// usedShelves are shelves whose first map loses entries 160 s after their last use, or up to 10 s later.
func usedShelves() runtimetest.Module {
	m := expiring(shelves, 160_000, "first")
	m[0].Expires["first"].After = functions.AfterUse
	return m
}

func TestAnEntryOfAMapInUseStays(t *testing.T) {
	onEveryBackend(t, usedShelves(), func(t *testing.T, c *backed) {
		c.Deploy(c.Job("job", "v1", 2))
		does(t, c.Cluster, "t/shelf",
			step{0, "0+a=1 0+b=1 0+c=1 0+d=1 0+e=1 0+f=1", ""},
			step{159_999, "0?a 0+b=2 0?c 0-c 0?d 0+d=2 0?none", "1 1 1 "},
			step{0, "0?e fail", ""},               // a call that fails is no use
			step{0, "0", "{a=1 b=2 d=2 e=1 f=1}"}, // nor is a page of entries
			step{10_001, "0", "{a=1 b=2 d=2}"},
		)
		c.Crash()
		c.Start()
		running(t, c.Cluster, "job")
		does(t, c.Cluster, "t/shelf", step{0, "0?a", "1"})
		for range 5 { // the list of keys stays with it
			does(t, c.Cluster, "t/shelf", step{159_999, "0?a", "1"})
		}
		does(t, c.Cluster, "t/shelf", step{169_999, "0", "{a=1}"}, step{1, "0?a 0", " {}"})
	})
}

// A read does not tell the host of which message in a batch it is.
func TestWhatOnlyAFailedMessageOfABatchHasReadDoesNotStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, usedShelves())
		c.Deploy(c.Job("job", "v1", 1, "t/shelf"))
		does(t, c, "t/shelf", step{0, "0+a=1 0+b=1 0+c=1 0+d=1", ""})
		time.Sleep(100 * time.Second)
		var records []runtimetest.Record
		for _, do := range []string{"0?a", "0?b", "0?c fail", "0?d"} {
			records = append(records, runtimetest.Record{Key: []byte("ann"), Value: []byte(do)})
		}
		c.Broker.ProduceRecord("in", records...)
		does(t, c, "t/shelf", step{100_000, "0", "{a=1 b=1 d=1}"})
		if dead := c.Broker.Records("dead"); len(dead) != 1 {
			t.Errorf("dead letters %+v", dead)
		}
	})
}

func TestAnEntryThatIsOnlyReadIsWrittenSixteenTimesInItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var written atomic.Int64
		c := wired(t, usedShelves(), watchState(func(entries []statestore.Entry) error {
			if slices.ContainsFunc(entries, func(e statestore.Entry) bool { return e.State&functions.MapEntries != 0 }) {
				written.Add(1)
			}
			return nil
		}))
		c.Deploy(c.Job("job", "v1", 1))
		does(t, c, "t/shelf", step{0, "0+a=1", ""})
		does(t, c, "t/shelf", slices.Repeat([]step{{1001, "0?a", "1"}}, 160)...)
		if got := written.Load(); got != 1+16 {
			t.Errorf("it is written %d times", got)
		}
	})
}

func TestAnEntryOfAListGoesWhenItsTimeIsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, expiring(lines, 1000, "waiting"))
		c.Deploy(c.Job("job", "v1", 2))
		does(t, c, "t/line",
			step{0, "+a +b ?", "2[a b]b"},
			step{300, "+c ?", "3[a b c]c"},
			step{300, "- +d ?", "3[b c d]d"},
			step{399, "?", "3[b c d]d"},
			step{1, "?", "2[c d]d"},
			step{300, "? +e ?", "1[d]d 2[d e]e"}, // at 1300
		)
		c.Crash()
		c.Start()
		running(t, c, "job")
		does(t, c, "t/line",
			step{0, "?", "2[d e]e"},
			step{300, "? - - ? +f ?", "1[e]e 0[] 1[f]f"},
			step{999, "?", "1[f]f"},
			step{1, "? +g ?", "0[] 1[g]g"},
		)
		c.Stop()
	})
}

func TestAnEntryOfAListDoesNotGoAheadOfThoseInFrontOfIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, expiring(lines, 1000, "waiting"))
		c.Modules["v2"] = expiring(lines, 300, "waiting")
		c.Deploy(c.Job("job", "v1", 1))
		does(t, c, "t/line", step{0, "+a ?", "1[a]a"})
		c.Deploy(c.Job("job", "v2", 1))
		does(t, c, "t/line", step{100, "+b ?", "2[a b]b"}, step{600, "- ?", "1[b]b"}, step{400, "+c ?", "1[c]c"}, step{299, "?", "1[c]c"}, step{1, "?", "0[]"})
		c.Stop()
	})
}

// cards has a map and nothing else: "+a" sets a, "-a" deletes it.
var cards = runtimetest.Module{{Type: "t/card", States: []string{"names:map[string]string"}, Run: func(c *runtimetest.Call) error {
	value := []byte("x")
	if c.Value[0] == '-' {
		value = nil
	}
	c.SetEntry(0, string(c.Value[1:]), value)
	c.Reply([]byte(c.Entries(0)))
	return nil
}}}

// The list of a map's keys may be there when no entry is.
func TestAMapWhoseEntriesAreGoneIsAbsentForEverybody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, expiring(cards, 1000, "names"))
		c.Deploy(c.Job("job", "v1", 2))
		card := functions.TypeName{Namespace: "t", Name: "card"}
		seen := func(n int) {
			t.Helper()
			for _, read := range []jobmanager.StateRead{{}, {Committed: true}} {
				if view, err := c.Jobs.State(t.Context(), "job", card, "ann", read); (err == nil) != (n == 1) {
					t.Errorf("%+v: %+v, error %v", read, view, err)
				}
			}
			for _, values := range []bool{false, true} {
				page, err := c.Jobs.Keys(t.Context(), "job", card, jobmanager.KeyRange{Limit: 10, Values: values})
				if err != nil || len(page.Keys) != n {
					t.Errorf("with values %v: keys %+v, error %v", values, page.Keys, err)
				}
			}
			counts, err := c.Jobs.CountState(t.Context(), "job", "")
			if f := counts.Functions[0]; err != nil || f.Keys != int64(n) || f.Values != int64(n) {
				t.Errorf("counts %+v, error %v", f, err)
			}
		}
		does(t, c, "t/card", step{0, "+a", "a=x"}, step{900, "+b", "a=x b=x"})
		seen(1)
		does(t, c, "t/card", step{200, "-b", ""})
		seen(0)
		c.Stop()
	})
}

// aged is an entry of a model, with when it goes.
type aged struct {
	text string
	goes time.Time
}

// Calls at random times, of which some fail, agree with what Go keeps with a time for each entry, through other parallelisms and versions with another time to live.
func TestEntriesThatExpireAgreeWithThoseOfGo(t *testing.T) {
	module := slices.Concat(expiring(shelves, 1000, "first"), expiring(lines, 1000, "waiting"))
	t.Run("in memory", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { expiringAgree(t, start(t, module), "") })
	})
	t.Run("on disk", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c, _ := startOnDisk(t, module)
			expiringAgree(t, c, strings.Repeat("x", 900))
		})
	})
}

// expiringAgree gives each entry that much more.
func expiringAgree(t *testing.T, c *runtimetest.Cluster, more string) {
	c.Modules["v2"] = slices.Concat(expiring(shelves, 300, "first"), expiring(lines, 300, "waiting"))
	c.Deploy(c.Job("job", "v1", 1))
	random := rand.New(rand.NewPCG(7, 8))
	shelf, line, ttl := map[string]aged{}, []aged(nil), time.Second
	check := func(function, do, want string) {
		t.Helper()
		if got := string(c.Call(function, "ann", do).Body); got != want {
			t.Fatalf("%.20s: %s, want %s", do, got, want)
		}
	}
	for n := range 1000 {
		if n%100 == 99 {
			version := []string{"v2", "v1"}[n/100%2]
			c.Deploy(c.Job("job", version, 1+random.IntN(3)))
			ttl = map[string]time.Duration{"v1": time.Second, "v2": 300 * time.Millisecond}[version]
		}
		time.Sleep(time.Duration(random.IntN(1+[]int{5, 50, 500}[n/100%3])) * time.Millisecond)
		fails := random.IntN(7) == 0
		key, now := fmt.Sprint(random.IntN(40)), time.Now()
		maps.DeleteFunc(shelf, func(_ string, e aged) bool { return !now.Before(e.goes) })
		line = slices.DeleteFunc(line, func(e aged) bool { return !now.Before(e.goes) })
		do, add := "0-"+key, "-"
		if random.IntN(3) > 0 {
			do, add = fmt.Sprint("0+", key, "=", n, more), fmt.Sprint("+", n, more)
		}
		if fails {
			check("t/shelf", do+" fail", "")
			check("t/line", add+" fail", "")
		} else if add == "-" {
			delete(shelf, key)
			line = line[min(1, len(line)):]
		} else {
			goes := now.Add(ttl)
			shelf[key] = aged{fmt.Sprint(n, more), goes}
			if last := len(line) - 1; last >= 0 && line[last].goes.After(goes) {
				goes = line[last].goes // not ahead of those in front
			}
			line = append(line, aged{fmt.Sprint(n, more), goes})
		}
		if fails {
			do, add = "", ""
		}
		var entries, texts []string
		for _, key := range slices.Sorted(maps.Keys(shelf)) {
			entries = append(entries, key+"="+shelf[key].text)
		}
		last := ""
		for _, e := range line {
			texts, last = append(texts, e.text), e.text
		}
		check("t/shelf", do+" 0", "{"+strings.Join(entries, " ")+"}")
		check("t/line", add+" ?", fmt.Sprintf("%d%v%s", len(line), texts, last))
	}
	c.Stop()
}

func TestTheKeysOfEntriesThatAreGoneMakeRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, expiring(cards, 16_000, "names"))
		c.Deploy(c.Job("job", "v1", 1))
		bytes := func() int64 {
			t.Helper()
			counts, err := c.Jobs.CountState(t.Context(), "job", "")
			if err != nil {
				t.Fatal(err)
			}
			return counts.Functions[0].Bytes
		}
		for n := range 200 { // each is alone half of the time
			time.Sleep(8 * time.Second)
			c.Call("t/card", "ann", fmt.Sprint("+", n))
		}
		if got := bytes(); got > 100 {
			t.Errorf("two entries have %d bytes", got)
		}
		time.Sleep(2 * time.Minute)
		if got := bytes(); got != 0 {
			t.Errorf("a map that nobody touches leaves %d bytes", got)
		}
		c.Stop()
	})
}
