package taskmanager

import (
	"slices"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/statestore"
)

// ServeMaps sets who keeps the maps of the guest.
func (c called) ServeMaps(m *Maps) { c.Instance.ServeMaps(m) }

// kindOf is a task whose records go to one of the functions of testdata/kinds.
func kindOf(b testing.TB, module loaded, kind string, keys int) *testTask {
	description := module.Description
	description.Functions = slices.Clone(description.Functions)
	for i := range description.Functions {
		if f := &description.Functions[i]; f.Type.Name == kind {
			f.Type = benchCounter
		}
	}
	return benchTaskOf(b, functions.AtLeastOnce, newDrawn(shape{keys: keys, value: benchValue, fetch: ingress.PollRecords}), module, &description)
}

// BenchmarkKinds compares what a Go guest counts in per second of the processor: a value, one that expires, one of the hundred entries of a map, the end of a list, and a sum.
// They take turns, so that other work of the machine slows all of them. The goals are 0.9 times as many records as with a value, and 0.6 times.
func BenchmarkKinds(b *testing.B) {
	module := loadGuest(b, guesttest.Build(b, "./testdata/kinds"))
	const keys = 4 * ingress.PollRecords
	kinds := []string{"value", "ttl", "map", "list", "sum"}
	tasks, spent := make([]*testTask, len(kinds)), make([]time.Duration, len(kinds))
	fetches := 0
	round := func() {
		fetches++
		for i, t := range tasks {
			began := processor.Time()
			t.scope.Now++
			if err := t.turn(); err != nil {
				b.Fatal(err)
			}
			for t.queue.Bytes() > 0 {
				if err := t.process(); err != nil {
					b.Fatal(err)
				}
			}
			if fetches%64 == 0 { // an epoch
				t.runCommands() // acknowledges the output, so that its buffers are reused
				t.output.Seal()
				t.state.Seal().Release()
			}
			spent[i] += processor.Time() - began
		}
	}
	for i, kind := range kinds {
		tasks[i] = kindOf(b, module, kind, keys)
	}
	for range 2 * keys / ingress.PollRecords {
		round()
	}
	clear(spent)
	for b.Loop() {
		round()
	}
	for i, kind := range kinds {
		b.ReportMetric(float64(b.N*ingress.PollRecords)/spent[i].Seconds(), kind+"/cpu-s")
		b.ReportMetric(spent[0].Seconds()/spent[i].Seconds(), kind+"/value")
		if failures := tasks[i].scope.Stats.Failures.Load(); failures > 0 {
			b.Errorf("%s: %d invocations failed", kind, failures)
		}
	}
}

func TestAModuleHasMapsListsAndSums(t *testing.T) {
	const keys = ingress.PollRecords
	module := loadGuest(t, guesttest.Build(t, "./testdata/kinds"))
	for kind, want := range map[string]int{"map": 100*keys + 4*keys, "list": 5 * keys, "sum": 5 * keys} {
		task := kindOf(t, module, kind, keys)
		for range 5 { // each key once, and then 4 times as many at random
			if err := task.turn(); err != nil {
				t.Fatal(err)
			}
			for task.queue.Bytes() > 0 {
				if err := task.process(); err != nil {
					t.Fatal(err)
				}
			}
		}
		function := &task.scope.Plan.Functions[slices.IndexFunc(task.scope.Plan.Functions, func(f plan.Function) bool { return f.Name == benchCounter })]
		sum := 0
		for n := range keys {
			key := make([]byte, drawnKeyBytes)
			putKey(key, n)
			hash := functions.Hash(key)
			entries := []statestore.Entry{{Group: functions.GroupOf(hash, task.scope.Groups), Hash: hash, Key: key}}
			var err error
			if kind == "sum" {
				entries[0].State = function.States[0]
				err = task.state.Read(task.scope.Now, entries)
			} else {
				entries, err = task.state.MapEntries(key, function.Maps[0], 1<<20)
			}
			if err != nil || len(entries) == 0 {
				t.Fatalf("%s: %s has %d entries, error %v", kind, key, len(entries), err)
			}
			for _, e := range entries {
				sum += int(e.Value[0])
			}
		}
		if sum != want {
			t.Errorf("%s: the entries count %d, want %d", kind, sum, want)
		}
	}
}

// BenchmarkCollections measures everyday uses of small maps and lists by a Go guest.
func BenchmarkCollections(b *testing.B) {
	module := loadGuest(b, guesttest.Build(b, "./testdata/kinds"))
	for _, kind := range []string{"map", "list", "list-scan", "dedupe", "scan-50", "scan-500"} {
		b.Run(kind, func(b *testing.B) {
			const keys = 64
			t := kindOf(b, module, kind, keys)
			epoch := func() {
				err := t.turn()
				for err == nil && t.queue.Bytes() > 0 {
					err = t.process()
				}
				if failures := t.scope.Stats.Failures.Load(); err != nil || failures > 0 {
					b.Fatalf("%d failures, error %v", failures, err)
				}
				t.runCommands()
				t.output.Seal()
				t.state.Seal().Release()
			}
			for range 500 * keys / ingress.PollRecords {
				epoch()
			}
			began := processor.Time()
			for b.Loop() {
				epoch()
			}
			b.ReportMetric(float64(processor.Time()-began)/float64(b.N*ingress.PollRecords), "cpu-ns/record")
		})
	}
}
