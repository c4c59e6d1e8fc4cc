package taskmanager

import (
	"errors"
	"maps"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/statestore"
)

const afarKeys, fetchBatches = 2 * batch.MaxMessages, ingress.PollRecords / batch.MaxMessages

func moveAfar(t *testTask) *tasktest.Remote {
	a := tasktest.NewRemote(t.state.Backend)
	t.state.Backend = a
	return a
}

// runFetches has a task run so many fetches, and returns all of its state.
func runFetches(t *testing.T, task *testTask, n int) map[tasktest.EntryName]string {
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
	all := map[tasktest.EntryName]string{}
	for group := range task.scope.Groups {
		err := task.state.Each(functions.KeyGroup(group), task.scope.Now, func(e statestore.Entry) bool {
			all[tasktest.EntryName{State: e.State, Key: string(e.Key)}] = string(e.Value)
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
			state.Trips = 0
			if got, want := runFetches(t, far, 2), runFetches(t, near, 3); !maps.Equal(got, want) {
				t.Errorf("the state differs from that without a scout: %d entries and %d", len(got), len(want))
			}
			if most := 2 * fetchBatches * tripsEach; state.Trips > most {
				t.Errorf("%d round trips for %d batches, want %d at most", state.Trips, 2*fetchBatches, most)
			}
			if got, want := far.scope.Stats.Out.Load(), uint64(3*ingress.PollRecords); got != want || far.scope.Stats.Failures.Load() > 0 {
				t.Errorf("%d records of output, want %d; %d failures", got, want, far.scope.Stats.Failures.Load())
			}
		})
	}
	t.Run("a scout that fails", func(t *testing.T) { failScouts(t, module) })
	t.Run("a task at rest", func(t *testing.T) { restWithScout(t, module) })
}

func failScouts(t *testing.T, module loaded) {
	near, far := kindOf(t, module, "entry", afarKeys), kindOf(t, module, "entry", afarKeys)
	moveAfar(far)
	scouts := &counted{Module: module, broken: true}
	far.scope.Plan.Modules[0] = scouts
	const scoutPause = 64 // batches, as in package guest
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
