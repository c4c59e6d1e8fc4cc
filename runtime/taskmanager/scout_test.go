package taskmanager

import (
	"errors"
	"maps"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/statestore"
)

const afarKeys, fetchBatches = 2 * batch.MaxMessages, pollRecords / batch.MaxMessages

// afar is a remote backend that has at hand what was read since the last Write, and counts its round trips.
type afar struct {
	statestore.Backend
	cached  map[entryName]bool
	trips   int
	read    int   // entries
	forgets bool  // it has nothing at hand
	mean    int64 // bytes of an entry, as it tells them; 0: as they are
	largest int
}

type entryName struct {
	state uint16
	key   string
}

func (a *afar) Cached(e *statestore.Entry) bool {
	return !a.forgets && a.cached[entryName{e.State, string(e.Key)}]
}

func (a *afar) Largest(uint16) int { return a.largest }

func (a *afar) State(state uint16) statestore.Kept {
	if a.mean > 0 {
		return statestore.Kept{Keys: 1, Bytes: a.mean}
	}
	return a.Backend.State(state)
}

func (a *afar) Read(now int64, entries []statestore.Entry) error {
	before := len(a.cached)
	a.read += len(entries)
	for i := range entries {
		a.cached[entryName{entries[i].State, string(entries[i].Key)}] = true
	}
	if len(a.cached) > before {
		a.trips++
	}
	return a.Backend.Read(now, entries)
}

func (a *afar) Write(entries []statestore.Entry) error {
	clear(a.cached)
	return a.Backend.Write(entries)
}

func moveAfar(t *task) *afar {
	a := &afar{Backend: t.state.Backend, cached: map[entryName]bool{}}
	t.state.Backend = a
	return a
}

// runFetches has a task run so many fetches, and returns all of its state.
func runFetches(t *testing.T, task *task, n int) map[entryName]string {
	t.Helper()
	for range n {
		if err := task.turn(); err != nil {
			t.Fatal(err)
		}
		for task.queue.Bytes() > 0 {
			if err := task.process(); err != nil {
				t.Fatal(err)
			}
		}
	}
	all := map[entryName]string{}
	for group := range task.scope.Groups {
		err := task.state.Each(functions.KeyGroup(group), task.scope.Now, func(e statestore.Entry) bool {
			all[entryName{e.State, string(e.Key)}] = string(e.Value)
			return true
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// counted is a module that counts its open instances. Each call logs, and fails in those that are made while it is broken.
type counted struct {
	Module
	made, open int
	broken     bool
}

type countedInvoker struct {
	called
	of     *counted
	log    func(int, []byte)
	broken bool
}

func (c *counted) NewInvoker(log func(int, []byte)) (Invoker, error) {
	made, err := c.Module.NewInvoker(log)
	c.made, c.open = c.made+1, c.open+1
	return &countedInvoker{made.(called), c, log, c.broken}, err
}

func (c *countedInvoker) Call(in []byte, now int64, seed uint64) ([]byte, error) {
	c.log(0, []byte("called"))
	if c.broken {
		return nil, errors.New("as told")
	}
	return c.called.Call(in, now, seed)
}

func (c *countedInvoker) Close() {
	c.of.open--
	c.called.Close()
}

func TestABatchGetsItsEntriesFromAfarTogether(t *testing.T) {
	module := loadGuest(t, guesttest.Build(t, "./testdata/kinds"))
	// The function of map sets a hundred entries when it finds one absent, as a scout does: that makes a scout too dear. New entries take a trip for the lists of keys.
	for kind, tripsEach := range map[string]int{"entry": 2, "sum": 1, "map": batch.MaxMessages + 1} {
		t.Run(kind, func(t *testing.T) {
			near, far := kindOf(t, module, kind, afarKeys), kindOf(t, module, kind, afarKeys)
			state := moveAfar(far)
			runFetches(t, far, 1)
			state.trips = 0
			if got, want := runFetches(t, far, 2), runFetches(t, near, 3); !maps.Equal(got, want) {
				t.Errorf("the state differs from that without a scout: %d entries and %d", len(got), len(want))
			}
			if most := 2 * fetchBatches * tripsEach; state.trips > most {
				t.Errorf("%d round trips for %d batches, want %d at most", state.trips, 2*fetchBatches, most)
			}
			if got, want := far.scope.Stats.Out.Load(), uint64(3*pollRecords); got != want || far.scope.Stats.Failures.Load() > 0 {
				t.Errorf("%d records of output, want %d; %d failures", got, want, far.scope.Stats.Failures.Load())
			}
		})
	}
	t.Run("a scout that fails", func(t *testing.T) { failScouts(t, module) })
	t.Run("a task at rest", func(t *testing.T) { restWithScout(t, module) })
	t.Run("a walk of a map", func(t *testing.T) { walkAfar(t, kindOf(t, module, "map", 1)) })
	t.Run("a walk of a list", func(t *testing.T) { walkAfar(t, kindOf(t, module, "list", 1)) })
}

func TestAScoutThatCostsMoreThanItSparesIsLeftOutForAWhile(t *testing.T) {
	var s scout
	const cheap, dear, batch = 1000, 100 * tripFuel, 1000
	for i, step := range []struct {
		entries       int
		scouted       int64
		paused, pause int
	}{{64, cheap, 0, 0}, {64, dear, scoutPause, scoutPause}, {64, dear, 2 * scoutPause, 2 * scoutPause}, {0, cheap, 0, 2 * scoutPause}, {64, cheap, 0, scoutPause}} {
		s.paused = 0
		if s.judge(step.entries, step.scouted, batch); s.paused != step.paused || s.pause != step.pause {
			t.Errorf("step %d: left out for %d batches, and for %d the last time", i, s.paused, s.pause)
		}
	}
}

func failScouts(t *testing.T, module loaded) {
	near, far := kindOf(t, module, "entry", afarKeys), kindOf(t, module, "entry", afarKeys)
	moveAfar(far)
	scouts := &counted{Module: module, broken: true}
	far.scope.Plan.Modules[0] = scouts
	const fetches = 2 * scoutPause / fetchBatches
	if got, want := runFetches(t, far, fetches), runFetches(t, near, fetches); !maps.Equal(got, want) || far.scope.Stats.Failures.Load() > 0 {
		t.Errorf("the state differs from that without a scout, or %d messages have failed", far.scope.Stats.Failures.Load())
	}
	if scouts.made != 2 || scouts.open != 0 {
		t.Errorf("%d scouts were made and %d are open, want one before the first pause and one behind it, both closed", scouts.made, scouts.open)
	}
}

func restWithScout(t *testing.T, module loaded) {
	far := kindOf(t, module, "entry", afarKeys)
	moveAfar(far)
	scouts := &counted{Module: module}
	far.scope.Plan.Modules[0] = scouts
	runFetches(t, far, 1)
	if lines := far.worker.logs.from(1); len(lines) > 0 {
		t.Errorf("a scout has logged %v", lines)
	}
	if far.rest(); scouts.made != 1 || scouts.open != 0 {
		t.Errorf("%d scouts were made and %d are open, want one that is closed", scouts.made, scouts.open)
	}
}

// walkAfar has a task give its one key a hundred entries, and walks them.
func walkAfar(t *testing.T, task *task) {
	runFetches(t, task, 1)
	var b invocation
	m := functions.Message{Target: task.scope.Plan.IDs[benchCounter.String()], Key: make([]byte, drawnKeyBytes)}
	putKey(m.Key, 0)
	b.Add(&m, functions.Hash(m.Key))
	walk := func() string {
		page := make([]byte, 4<<10)
		task.maps.serve(task, &b, nil)
		n, _ := task.maps.MapNext(0, 0, nil, false, page)
		return string(page[:n])
	}
	want := walk()
	state := moveAfar(task)
	if got := walk(); len(got) != 100*24 || got != want || state.trips != 3 {
		t.Errorf("%d bytes, and %d from memory, in %d round trips: want one for the keys and two for a hundred entries", len(got), len(want), state.trips)
	}
	clear(state.cached)
	state.trips, state.mean = 0, aheadBytes/9
	if got := walk(); got != want || state.trips != 1+10 {
		t.Errorf("%d round trips for large entries, want ten in each", state.trips)
	}
	clear(state.cached)
	state.trips, state.mean, state.largest = 0, 0, keyed.MaxPrefetchBytes/11
	if got := walk(); got != want || state.trips != 1+10 {
		t.Errorf("%d round trips for entries of which some may be very large, want ten in each", state.trips)
	}
	state.read, state.largest, state.forgets = 0, 0, true
	if got := walk(); got != want || state.read > 1+batch.MaxMessages+100 {
		t.Errorf("%d entries were read from a backend that keeps none, want one look ahead", state.read)
	}
}
