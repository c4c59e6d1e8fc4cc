package integration_test

import (
	"io"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// keysOfTask returns n keys that belong to one of two tasks.
func keysOfTask(job *functions.Job, task, n int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		key := strconv.Itoa(i)
		if functions.Owner(functions.GroupOf(functions.Hash([]byte(key)), job.KeyGroups), job.KeyGroups, 2) == task {
			keys = append(keys, key)
		}
	}
	return keys
}

// callDuringBacklog gives a key of the task a backlog of 5 ms records, and calls idle keys of that
// task. One task reads the only partition. It returns the sorted latencies, and the most records
// that ran during one call.
func callDuringBacklog(t testing.TB, task, calls int) (latencies []time.Duration, most int64) {
	var ran atomic.Int64
	var finished atomic.Bool
	started := make(chan struct{})
	c := runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead"))
	c.Log = io.Discard
	c.Modules["v1"] = runtimetest.Module{{Type: "t/slow", Run: func(c *runtimetest.Call) error {
		if len(c.Value) == 0 || finished.Load() {
			return nil
		}
		c.Spend(20_000_000)
		time.Sleep(5 * time.Millisecond) // stands for that fuel
		switch n := ran.Add(1); {
		case string(c.Value) != strconv.FormatInt(n, 10):
			t.Errorf("record %s ran in place %d", c.Value, n)
		case n == 1:
			close(started)
		}
		return nil
	}}}
	c.Start()
	c.Ready()
	job := c.Job("job", "v1", 2, "t/slow")
	keys := keysOfTask(job, task, 1+calls)
	for i := range 8000 {
		c.Broker.Produce("in", keys[0], []byte(strconv.Itoa(i+1)))
	}
	c.Deploy(job)
	<-started
	for _, key := range keys[1:] {
		began, before := time.Now(), ran.Load()
		if answer := c.Call("t/slow", key, ""); answer.Problem != nil {
			t.Error(answer.Problem)
		}
		latencies, most = append(latencies, time.Since(began)), max(most, ran.Load()-before)
	}
	finished.Store(true)
	slices.Sort(latencies)
	return latencies, most
}

func TestARequestOvertakesTheBacklogOfAnotherKey(t *testing.T) {
	for task := range 2 {
		synctest.Test(t, func(t *testing.T) {
			if _, most := callDuringBacklog(t, task, 5); most > 100 {
				t.Errorf("task %d: a request waited for %d records of another key", task, most)
			}
		})
	}
}

// fanOut is a job in which one request queues a slow message for each of many keys.
type fanOut struct {
	*runtimetest.Cluster
	ran      atomic.Int64
	finished atomic.Bool
}

func startFanOut(t *testing.T, messages, size int, checkpoints func(*functions.Checkpoints)) *fanOut {
	f := &fanOut{Cluster: runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead"))}
	f.Log = io.Discard
	served := map[string]bool{} // the job has one task
	f.Modules["v1"] = runtimetest.Module{{Type: "t/fan", Run: func(c *runtimetest.Call) error {
		first, _ := strconv.Atoi(string(c.Value))
		for i := first; i < min(first+1000, messages); i++ {
			c.Send("t/slow", strconv.Itoa(i), make([]byte, size))
		}
		return nil
	}}, {Type: "t/slow", Run: func(c *runtimetest.Call) error {
		switch {
		case f.finished.Load():
		case len(c.Value) > 0:
			c.Spend(20_000_000)
			time.Sleep(5 * time.Millisecond) // stands for that fuel
			f.ran.Add(1)
			served[string(c.Key)] = true
		case !served[string(c.Key)] && string(c.Key) != "idle":
			t.Errorf("the request for %s overtook a message for its own key", c.Key)
		}
		return nil
	}}}
	f.Start()
	f.Ready()
	job := f.Job("job", "v1", 1, "t/fan")
	checkpoints(&job.Checkpoints)
	for first := 0; first < messages; first += 1000 {
		f.Broker.Produce("in", "all", []byte(strconv.Itoa(first)))
	}
	f.Deploy(job)
	time.Sleep(2 * time.Second) // on the synctest clock
	return f
}

func (f *fanOut) wantOvertaking(t *testing.T, key string, most int64) {
	t.Helper()
	before := f.ran.Load()
	answer := f.Call("t/slow", key, "")
	if waited := f.ran.Load() - before; answer.Problem != nil || waited > most {
		t.Errorf("the request for %s waited for %d messages of other keys; problem: %v", key, waited, answer.Problem)
	}
}

func TestARequestOvertakesASpilledBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFanOut(t, 10_000, 5000, func(*functions.Checkpoints) {}) // 50 MB, with the default limits
		defer f.finished.Store(true)
		f.wantOvertaking(t, "idle", 500)
		f.wantOvertaking(t, "9000", 500)
	})
}

func TestARequestWaitsForOneAlignmentAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFanOut(t, 10_000, 10, func(c *functions.Checkpoints) { c.AlignedTimeout = 5 * time.Second })
		defer f.finished.Store(true)
		for range 4 {
			f.wantOvertaking(t, "idle", 1250) // the timeout and the pause between two alignments
			time.Sleep(1500 * time.Millisecond)
		}
	})
}

// BenchmarkHotKey reports the latency of idle keys, with the backlog in each of two tasks.
func BenchmarkHotKey(b *testing.B) {
	for b.Loop() {
		for task := range 2 {
			latencies, _ := callDuringBacklog(b, task, 100)
			b.ReportMetric(latencies[98].Seconds()*1000, "task"+strconv.Itoa(task)+"-p99-ms")
		}
	}
}
