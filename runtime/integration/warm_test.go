package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/disk"
)

const (
	lockerKeys  = 16
	lockerBytes = 32 << 10
)

// locker answers with what its key had. "?" leaves that, "-" deletes it, and anything else takes its place.
var locker = runtimetest.Module{{Type: "t/locker", States: []string{"value"}, Run: func(c *runtimetest.Call) error {
	c.Reply(c.States[0])
	switch string(c.Value) {
	case "?":
	case "-":
		c.Set(0, nil)
	default:
		c.Set(0, c.Value)
	}
	return nil
}}}

// warmed is a cluster with a job of one task on one of two TaskManagers. Whoever reads ahead is held at the first block.
type warmed struct {
	*runtimetest.Cluster
	t       *testing.T
	want    [lockerKeys]string
	begun   chan struct{} // closed when somebody is held
	release func()
	fault   error        // that reading ahead meets behind release
	late    atomic.Int64 // bytes that tasks have loaded
	open    atomic.Int64 // backends that read ahead
}

func startWarmed(t *testing.T, backend string) *warmed { return startWarmedWith(t, backend, 0, false) }

func startWarmedWith(t *testing.T, backend string, slots int, piped bool) *warmed {
	w := &warmed{Cluster: runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead")), t: t, begun: make(chan struct{})}
	gate, begin := make(chan struct{}), sync.OnceFunc(func() { close(w.begun) })
	w.release = sync.OnceFunc(func() { close(gate) })
	space, err := disk.Open(t.TempDir(), disk.Config{Memory: disk.MinMemory})
	if err != nil {
		t.Fatal(err)
	}
	w.Modules["v1"], w.Processes, w.Piped, w.Backend, w.Inline = locker, 2, piped, backend, -1
	w.Configure = func(config *taskmanager.Config) {
		inMemory := config.State
		config.Slots = slots
		config.State = func(ctx context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			state, err := inMemory(ctx, r)
			if r.Backend == functions.DiskState {
				state = space.New(r.From, r.To)
			}
			if r.Attempt > 0 {
				return &loadingState{state, func(block []byte) error { w.late.Add(int64(len(block))); return nil }, func() {}}, err
			}
			w.open.Add(1)
			return &loadingState{state, func([]byte) error {
				begin()
				select {
				case <-gate:
					return w.fault
				case <-ctx.Done():
					return ctx.Err()
				}
			}, func() { w.open.Add(-1) }}, err
		}
	}
	w.Start()
	w.Ready()
	follow(t, w.Cluster)
	w.Deploy(w.Job("job", "v1", 1))
	w.putAll(func(key int) string { return strings.Repeat("a", lockerBytes+key) })
	return w
}

type loadingState struct {
	statestore.Backend
	loads  func(block []byte) error
	closed func()
}

func (s *loadingState) Load(group functions.KeyGroup, block []byte) error {
	if err := s.loads(block); err != nil {
		return err
	}
	return s.Backend.Load(group, block)
}

func (s *loadingState) Adopt(group functions.KeyGroup, from statestore.Backend) bool {
	return s.Backend.Adopt(group, from.(*loadingState).Backend)
}

func (s *loadingState) Close() error { s.closed(); return s.Backend.Close() }

// putAll sends each key a message, and wants it to have what it was given last.
func (w *warmed) putAll(message func(key int) string) {
	w.t.Helper()
	for key := range lockerKeys {
		sent := message(key)
		if got := string(w.Call("t/locker", strconv.Itoa(key), sent).Body); got != w.want[key] {
			w.t.Fatalf("key %d has %d bytes %.10q, want %d bytes %.10q", key, len(got), got, len(w.want[key]), w.want[key])
		}
		if sent != "?" {
			w.want[key] = strings.TrimPrefix(sent, "-")
		}
	}
}

// mixed leaves a third of the keys, deletes a third, and changes the others.
func mixed(key int) string { return []string{"?", "-", "b"}[key%3] }

// scale asks for two tasks, and returns when the other TaskManager reads ahead. What comes of it is told later.
func (w *warmed) scale() <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := w.Jobs.Scale(w.t.Context(), "job", 2, jobmanager.DeployOptions{})
		done <- err
	}()
	select {
	case <-w.begun:
	case err := <-done:
		w.t.Fatalf("nothing was read ahead, error %v", err)
	}
	return done
}

// isAt wants the job to run in an attempt with all of its state, and nothing else of that to be left.
func (w *warmed) isAt(attempt uint64) {
	w.t.Helper()
	running(w.t, w.Cluster, "job")
	w.putAll(func(int) string { return "?" })
	if view, err := w.Jobs.Job(w.t.Context(), "job"); err != nil || view.Attempt != attempt {
		w.t.Errorf("attempt %d, want %d; error %v", view.Attempt, attempt, err)
	}
	for deadline := time.Now().Add(patience); w.open.Load() > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			w.t.Fatal("what was read ahead is not freed")
		}
	}
}

// owner is the number of the TaskManager that has the first task.
func (w *warmed) owner() int {
	view, err := w.Jobs.Job(w.t.Context(), "job")
	if err != nil {
		w.t.Fatal(err)
	}
	return slices.Index([]string{"taskmanager-1", "taskmanager-2"}, view.TaskStates[0].TaskManager)
}

// keepOwner has calls go through the owner, and returns its number.
func (w *warmed) keepOwner() int {
	owner := w.owner()
	if owner == 1 {
		w.Tasks = w.Others[0]
	}
	return owner
}

func TestKeyGroupsAreReadAheadWhileTheirTaskRunsOn(t *testing.T) {
	for _, backend := range []string{functions.MemoryState, functions.DiskState} {
		t.Run(backend, func(t *testing.T) {
			w := startWarmed(t, backend)
			done := w.scale()
			w.putAll(mixed)
			w.release()
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			w.isAt(2)
			if late := w.late.Load(); late == 0 || late >= lockerBytes {
				t.Errorf("tasks have loaded %d bytes, want the few that had changed", late)
			}
		})
	}
}

// So many epochs and bytes would have a fold begin, and what was read could not be brought up to its base.
func TestMuchThatChangesMeanwhileIsReadAheadToo(t *testing.T) {
	w := startWarmed(t, functions.MemoryState)
	done := w.scale()
	w.Fault(func(_, name string) error {
		if strings.HasSuffix(name, "-fold") {
			t.Errorf("%s is begun", name)
		}
		return nil
	})
	for round := range 12 {
		w.putAll(func(int) string { return strings.Repeat(fmt.Sprintf("%4d", round), 2*lockerBytes) })
	}
	w.Fault(nil)
	w.putAll(mixed)
	w.release()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	w.isAt(2)
	if late := w.late.Load(); late > 0 {
		t.Errorf("tasks have loaded %d bytes", late)
	}
}

func TestATaskManagerThatEndsKeepsItsTaskUntilTheStateIsReadAhead(t *testing.T) {
	w := startWarmed(t, functions.MemoryState)
	leaves, left := w.owner(), make(chan struct{})
	go func() { defer close(left); w.Drain(leaves) }()
	select {
	case <-w.begun:
	case <-left:
		t.Fatal("nothing was read ahead")
	}
	w.release()
	<-left
	if leaves == 0 {
		w.Tasks = w.Others[0] // through which calls go
	}
	w.isAt(2)
	if late := w.late.Load(); late > 0 {
		t.Errorf("tasks have loaded %d bytes", late)
	}
}

// This limit and the next are those of docs/cluster.md.
func TestTheBarrierOfAScaleComesThoughItsWarmUpDoesNotEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWarmedWith(t, functions.MemoryState, 0, true)
		done := w.scale()
		w.heldFor(100 * time.Second)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		w.isAt(2)
	})
}

func TestATaskManagerThatEndsWaitsLessForAWarmUpThatDoesNotEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWarmedWith(t, functions.MemoryState, 0, true)
		leaves, left := w.owner(), make(chan struct{})
		go func() { defer close(left); w.Drain(leaves) }()
		w.heldFor(15 * time.Second)
		if <-left; leaves == 0 {
			w.Tasks = w.Others[0] // through which calls go
		}
		w.isAt(2)
	})
}

// heldFor wants the next attempt to begin after so much of the bubble's time, and releases who reads ahead then.
func (w *warmed) heldFor(limit time.Duration) {
	defer w.release()
	began := time.Now()
	for attempt(w.t, w.Cluster) == 1 && time.Since(began) < 2*limit {
		time.Sleep(100 * time.Millisecond)
	}
	if took := time.Since(began); took < limit || took > limit+time.Second {
		w.t.Errorf("the next attempt has begun after %v, want %v", took, limit)
	}
}

func TestAScaleAvoidsATaskManagerWhosePrefetchFails(t *testing.T) {
	w := startWarmed(t, functions.MemoryState)
	done := w.scale()
	w.putAll(mixed)
	w.fault = errors.New("no memory")
	w.release()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	w.isAt(2)
	if late := w.late.Load(); late >= lockerBytes {
		t.Errorf("tasks have loaded %d bytes during the pause", late)
	}
}

func TestAScaleDoesNotWaitForATaskManagerThatIsLostWhileItReadsAhead(t *testing.T) {
	w := startWarmed(t, functions.MemoryState)
	done := w.scale()
	w.End(1 - w.keepOwner())
	select {
	case err := <-done:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(patience):
		t.Fatal("the scale waits")
	}
	w.isAt(2)
}

func TestWhatWasReadAheadForAJobThatIsPausedIsFreed(t *testing.T) {
	w := startWarmed(t, functions.MemoryState)
	done := w.scale()
	if _, err := w.Jobs.Pause(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	refused(t, <-done, "deploy-in-progress", "deploy again")
	if _, err := w.Jobs.Resume(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	w.isAt(2)
}

func TestAJobRunsOnWhenItsScaleLosesItsSlotsWhileStateIsReadAhead(t *testing.T) {
	w := startWarmedWith(t, functions.MemoryState, 1, false)
	done := w.scale()
	w.End(1 - w.keepOwner())
	refused(t, <-done, "no-slots", "version 1 is still running")
	w.isAt(1)
}
