package integration_test

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// echoing counts the records of a key, and emits each behind its count.
var echoing = runtimetest.Module{{Type: "t/echoing", States: []string{"n"}, Run: func(c *runtimetest.Call) error {
	c.SetInt(0, c.Int(0)+1)
	c.Put("out", c.Key, append([]byte(strconv.FormatInt(c.Int(0), 10)+" "), c.Value...))
	return nil
}}}

// laneWatch is a job of four tasks with echoing, whose lanes are noted as they publish.
type laneWatch struct {
	*runtimetest.Cluster
	t      *testing.T
	rounds int

	mu    sync.Mutex    // guards what follows
	tasks []string      // whose lanes have begun to publish
	held  chan struct{} // the first task's lane waits for it; nil: for nothing
}

const watchedKeys = 64

func watchLanes(t *testing.T, interval time.Duration) *laneWatch {
	w := &laneWatch{Cluster: start(t, echoing), t: t}
	w.Broker.Publish = func(lane string, _ uint64) error {
		task := lane[strings.LastIndexByte(lane, '-')+1:]
		w.mu.Lock()
		w.tasks = append(w.tasks, task)
		held := w.held
		w.mu.Unlock()
		if held != nil && task == "0" {
			<-held
		}
		return nil
	}
	job := w.Job("job", "v1", 4, "t/echoing")
	job.Checkpoints.Interval = interval
	w.Deploy(job)
	return w
}

// round sends each key a record of that size, and lets a second pass.
func (w *laneWatch) round(size int) {
	var records []runtimetest.Record
	for key := range watchedKeys {
		records = append(records, runtimetest.Record{Key: []byte(strconv.Itoa(key)), Value: make([]byte, size)})
	}
	w.Broker.ProduceRecord("in", records...)
	w.rounds++
	time.Sleep(time.Second) // of the bubble's clock
	synctest.Wait()
}

// hold has the first task's lane wait until release is called.
func (w *laneWatch) hold() (release func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	held := make(chan struct{})
	w.held = held
	return sync.OnceFunc(func() { close(held) })
}

// want compares whose lanes have begun to publish since the last call.
func (w *laneWatch) want(what string, tasks ...string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.Sort(w.tasks); !slices.Equal(w.tasks, tasks) {
		w.t.Errorf("%s: lanes of tasks %v have published, want %v", what, w.tasks, tasks)
	}
	w.tasks = nil
}

// inOrder waits for all output, and wants the counts of each key one after the other.
func (w *laneWatch) inOrder() {
	w.t.Helper()
	counts := map[string]int{}
	for _, r := range wait(w.t, w.Cluster, "out", w.rounds*watchedKeys) {
		counts[string(r.Key)]++
		if count, _, _ := bytes.Cut(r.Value, []byte(" ")); string(count) != strconv.Itoa(counts[string(r.Key)]) {
			w.t.Fatalf("record %d of key %s has count %s", counts[string(r.Key)], r.Key, count)
		}
	}
}

func (w *laneWatch) latest() *checkpoint.Manifest {
	w.t.Helper()
	job, err := w.Jobs.Job(w.t.Context(), "job")
	if err != nil {
		w.t.Fatal(err)
	}
	m, err := checkpoint.OpenLog(w.Storage, "jobs/"+job.UID).Latest(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	return m
}

func TestLittleOutputOfAllTasksIsOneTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watchLanes(t, time.Second)
		w.round(10)
		w.want("little output", "0")
		w.round(20 << 10)
		w.want("much", "0", "1", "2", "3")
		w.round(10)
		w.want("little again", "0")
		w.inOrder()
	})
}

func TestOutputKeepsItsLaneWhileThatOwesSome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watchLanes(t, time.Second)
		release := w.hold()
		defer release()
		w.round(10)
		w.round(20 << 10)
		w.want("much output behind little that is not out", "0")
		w.round(20 << 10)
		release()
		w.inOrder()
		w.want("the broker is back", "0", "0", "1", "2", "3")
	})
}

func TestNoAutoEpochQueuesBehindLittleOutputButForAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watchLanes(t, 0)
		release := w.hold()
		defer release()
		w.Broker.Produce("in", "first", []byte("x"))
		time.Sleep(time.Second) // of the bubble's clock
		before := w.latest().Number
		w.round(10)
		if epochs := w.latest().Number - before; epochs > 0 {
			t.Fatalf("%d epochs were committed behind output that is not out", epochs)
		}
		if answer := w.Call("t/echoing", "7", "x"); answer.Status/100 != 2 {
			t.Errorf("a call behind it: %+v", answer)
		}
	})
}

func TestChangesBesideMuchOutputHaveTheirOwnFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watchLanes(t, time.Second)
		w.round(64 << 10)
		w.round(64 << 10)
		deltas := w.latest().Deltas
		if len(deltas) != 2 || deltas[0].Rest+deltas[1].Rest != 0 {
			t.Errorf("deltas are %+v, want two with nothing else in them", deltas)
		}
		w.Crash()
		w.Start()
		running(t, w.Cluster, "job")
		w.round(10)
		w.inOrder()
	})
}
