package taskmanager

import (
	"maps"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// roomy is afar with room for all that was ever read.
type roomy struct{ *tasktest.Remote }

func (r roomy) Write(entries []statestore.Entry) error { return r.Backend.Write(entries) }

// unseenKeys is a counting task whose first fetches have no key twice. With a message queued, records go through the mailbox.
func unseenKeys(t *testing.T, queued bool) *testTask {
	source := newDrawn(shape{keys: 16 * ingress.PollRecords, value: benchValue, fetch: ingress.PollRecords})
	task := benchTaskOf(t, functions.AtLeastOnce, source, countingModule{}, &functions.Description{ABI: abi.Version, Functions: []functions.FunctionSpec{
		{Type: benchCounter, States: []functions.StateSpec{{Name: "n"}}},
	}})
	if queued {
		task.queue.Append(&functions.Message{Kind: functions.KindSend, Key: []byte("first"), Value: make([]byte, benchValue)})
	}
	return task
}

// runRecords has a task take two fetches and run them, and returns all of its state.
func runRecords(t *testing.T, task *testTask) map[tasktest.EntryName]string {
	t.Helper()
	for range 2 {
		if err := task.ingress.Poll(true); err != nil {
			t.Fatal(err)
		}
	}
	for task.queue.Bytes() > 0 {
		if err := task.process(); err != nil {
			t.Fatal(err)
		}
	}
	return runFetches(t, task, 0)
}

func TestStatesOfManyBatchesComeFromAfarTogether(t *testing.T) {
	const records = 2 * ingress.PollRecords
	for _, c := range []struct {
		name           string
		queued, cached bool
		largest        int
		trips, read    int
	}{
		{name: "records", trips: 2, read: 2 * records},
		{name: "messages", queued: true, trips: 3, read: 2*records + 1},
		{name: "records whose states are at hand", cached: true, read: records},
		{name: "messages whose states are at hand", queued: true, cached: true, read: records + 1},
		{name: "large values", largest: keyed.MaxPrefetchBytes/(ingress.PollRecords/2) - drawnKeyBytes, trips: 2 * (1 + fetchBatches/2), read: records + ingress.PollRecords},
	} {
		t.Run(c.name, func(t *testing.T) {
			want, far := runRecords(t, unseenKeys(t, c.queued)), unseenKeys(t, c.queued)
			state := moveAfar(far)
			far.state.Backend, state.LargestBytes = roomy{state}, c.largest
			if c.cached {
				for name := range want {
					state.Cache[name] = true
				}
			}
			if got := runRecords(t, far); !maps.Equal(got, want) {
				t.Errorf("the state differs from that in memory: %d entries and %d", len(got), len(want))
			}
			if state.Trips != c.trips || state.Reads != c.read {
				t.Errorf("%d round trips and %d entries read, want %d and %d", state.Trips, state.Reads, c.trips, c.read)
			}
		})
	}
}

// cramped is afar that keeps nothing of what it reads.
type cramped struct{ *tasktest.Remote }

func (cramped) Cached(*statestore.Entry) bool { return false }

func TestABackendWithoutRoomIsReadAheadOnceInAnEpoch(t *testing.T) {
	task := unseenKeys(t, false)
	state, in := moveAfar(task), &task.ingress.Sources[0]
	task.state.Backend = cramped{state}
	for i, fetch := range []struct {
		trigger uint64
		read    int
	}{{0, ingress.PollRecords}, {0, ingress.PollRecords}, {1, 2 * ingress.PollRecords}} {
		task.scope.Trigger = fetch.trigger
		if err := task.ingress.Prefetch(in, in.Ingress.Poll(ingress.PollRecords)); err != nil || state.Reads != fetch.read {
			t.Errorf("fetch %d: %d entries read by then, %v; want %d", i, state.Reads, err, fetch.read)
		}
	}
}

func TestNothingIsReadAheadForOtherTasks(t *testing.T) {
	task := unseenKeys(t, false)
	state := moveAfar(task)
	task.scope.Tasks = 2
	in, own := &task.ingress.Sources[0], 0
	fetch := in.Ingress.Poll(ingress.PollRecords)
	for _, r := range fetch.Records {
		if int(task.scope.GroupOf(r.Key)) < task.scope.Groups/2 {
			own++
		}
	}
	if err := task.ingress.Prefetch(in, fetch); err != nil || state.Reads != own {
		t.Errorf("%d entries read, %v; want the %d of this task", state.Reads, err, own)
	}
}
