package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// Each key of the job "tabs" appends its messages to its state, so its history must list the same ones.
const (
	tabsJob   = "tabs"
	tabsTopic = "sim-tabs"
	tabType   = "tabs/tab"
	tillType  = "tabs/till" // has no history
	tillKey   = "till"

	tabAttempts, shortHistory = 3, 3
)

// tabModel belongs to the scheduler's goroutine.
type tabModel struct {
	items    int
	expected map[string][]string // the messages that each key must get, including those that fail
}

func tabs() *sideJob {
	return &sideJob{
		name: tabsJob, namespace: "default", topic: tabsTopic, target: tabType, gated: true, committed: (*world).checkTabs,
		module: func(*world, int) runtimetest.Module {
			return runtimetest.Module{{Type: tabType, States: []string{sideState}, Run: addToTab}, {Type: tillType, States: []string{sideState}, Run: addToTab}}
		},
		configure: func(w *world, job *functions.Job) {
			job.History = w.historyOf(tabType)
			job.Modules[0].Retry = functions.Retry{Attempts: tabAttempts, Backoff: 10 * time.Millisecond, MaxBackoff: 10 * time.Millisecond}
		},
	}
}

func (w *world) historyOf(names ...string) functions.History {
	limit := functions.HistoryLimit{Last: functions.MaxHistory, KeepFor: 1000 * time.Hour}
	if w.plan.has("shortHistory") {
		limit.Last = shortHistory
	}
	return functions.History{Functions: names, HistoryLimit: limit}
}

// addHistory gives history to the job "sim", whose checks then show that it changes no result.
func (w *world) addHistory(job *functions.Job) {
	job.History = w.historyOf(workload.Counter)
	if w.plan.has("remotes") {
		job.History.Functions = append(job.History.Functions, porterType)
	}
}

// addToTab handles a message "VERB:NUMBER:KEY".
func addToTab(c *runtimetest.Call) error {
	c.Set(0, fmt.Appendf(nil, "%s %s", c.States[0], c.Value))
	switch parts := strings.Split(string(c.Value), ":"); parts[0] {
	case "spill":
		return errors.New("spilled")
	case "treat":
		c.Send(tabType, parts[2], []byte("gift:"+parts[1]))
		c.Send(tillType, tillKey, []byte("paid:"+parts[1]))
	case "owe":
		c.SendLater(tabType, parts[2], []byte("due:"+parts[1]), 50, "")
	}
	return nil
}

func (w *world) produceTabItems() {
	m := &w.tabs
	if m.expected == nil {
		m.expected = map[string][]string{}
	}
	expect := func(key, verb string) { m.expected[key] = append(m.expected[key], fmt.Sprint(verb, ":", m.items)) }
	for range 1 + w.random.IntN(5) {
		m.items++
		verb, key, other := pick(w.random, "buy", "treat", "owe", "spill"), pick(w.random, "ann", "bob", "cy"), pick(w.random, "ann", "bob", "cy")
		message := fmt.Sprint(verb, ":", m.items, ":", other)
		m.expected[key] = append(m.expected[key], message)
		switch verb {
		case "treat":
			expect(other, "gift")
			expect(tillKey, "paid")
		case "owe":
			expect(other, "due")
		}
		w.scheduler.note("tab %s: %s", key, message)
		w.logs.produce(tabsTopic, key, message)
	}
}

// histories returns the entries of each key in a commit, oldest first.
func (w *world) histories(c *sideCommit) map[string][]*history.Entry {
	values, _ := w.state(c.Manifest) // sideWritten has read it
	entries := map[string][]*history.Entry{}
	for _, k := range slices.SortedFunc(maps.Keys(values), func(a, b stateKey) int { return strings.Compare(a.key, b.key) }) {
		_, owner, item, _ := stored.SplitKey([]byte(k.key))
		sequence, numbered := history.Sequence(item)
		if k.state != history.State || !numbered {
			continue
		}
		e, err := history.Parse(values[k])
		if err != nil {
			w.violate("key-history", "entry %d of %s in manifest %d: %v", sequence, owner, c.Number, err)
			continue
		}
		e.Sequence = sequence
		entries[string(owner)] = append(entries[string(owner)], e)
	}
	return entries
}

// checkTabs compares each key's history with its state, and both with the input.
func (w *world) checkTabs(c, _ *sideCommit) {
	histories := w.histories(c)
	if len(histories[tillKey]) > 0 {
		w.violate("key-history", "a function without history has entries in manifest %d", c.Number)
	}
	for _, key := range slices.Sorted(maps.Keys(w.tabs.expected)) {
		applied := strings.Fields(c.values[key])
		if !onceEach(applied, w.tabs.expected[key]) {
			w.violate("key-history", "%s has applied %q in manifest %d, but its messages are %q", key, applied, c.Number, w.tabs.expected[key])
		}
		if key == tillKey {
			continue
		}
		if err := w.checkHistory(histories[key], applied, w.tabs.expected[key]); err != nil {
			w.violate("key-history", "%s in manifest %d: %v", key, c.Number, err)
		}
	}
}

func (w *world) checkHistory(entries []*history.Entry, applied, expected []string) error {
	var all, succeeded []string
	for i, e := range entries {
		switch all = append(all, e.Input.Text); {
		case e.AfterGap() || e.Sequence != entries[0].Sequence+uint64(i):
			return fmt.Errorf("there is a gap before entry %d", e.Sequence)
		case e.Outcome == history.Succeeded:
			succeeded = append(succeeded, e.Input.Text)
			if len(e.States) != 1 || e.States[0].After == nil || !strings.HasSuffix(e.States[0].After.Text, " "+e.Input.Text) {
				return fmt.Errorf("entry %d for %s has the changes %+v", e.Sequence, e.Input.Text, e.States)
			}
		case e.Outcome != history.Failed || e.Failures > tabAttempts || len(e.States) > 0:
			return fmt.Errorf("entry %d is %+v", e.Sequence, e)
		case e.Failures == tabAttempts:
			w.reach("failures counted in one entry")
		}
	}
	last := w.historyOf().Last
	if len(entries) > last || len(entries) > 0 && entries[0].Sequence > 1 && len(entries) < last {
		return fmt.Errorf("it has %d entries from number %d on, with a limit of %d", len(entries), entries[0].Sequence, last)
	}
	if len(entries) > 0 && entries[0].Sequence > 1 {
		w.reach("history rotated")
		applied = applied[max(len(applied)-len(succeeded), 0):]
	}
	if !slices.Equal(succeeded, applied) || !onceEach(all, expected) {
		return fmt.Errorf("its history has %q, but it has applied %q", all, applied)
	}
	return nil
}

// onceEach reports whether got has only items of expected, and none twice.
func onceEach(got, expected []string) bool {
	distinct := slices.Compact(slices.Sorted(slices.Values(got)))
	return len(distinct) == len(got) && !slices.ContainsFunc(got, func(item string) bool { return !slices.Contains(expected, item) })
}

// tabsComplete reports whether every message has been applied or has failed, and is numbered in its
// key's history.
func (w *world) tabsComplete() bool {
	c := w.sides.latest(tabsJob)
	if c == nil {
		return len(w.tabs.expected) == 0
	}
	histories := w.histories(c)
	for key, messages := range w.tabs.expected {
		good := slices.DeleteFunc(slices.Clone(messages), func(m string) bool { return strings.HasPrefix(m, "spill") })
		entries := histories[key]
		if len(strings.Fields(c.values[key])) != len(good) || key != tillKey && (len(entries) == 0 || entries[len(entries)-1].Sequence != uint64(len(messages))) {
			return false
		}
	}
	return true
}
