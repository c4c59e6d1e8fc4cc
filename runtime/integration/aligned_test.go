package integration_test

import (
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// congested has a fast source in front of a slow function, an endless cycle and a failing function.
var congested = runtimetest.Module{
	{Type: "t/source", Run: func(c *runtimetest.Call) error { c.Send("t/relay", c.Key+"r", c.Value); return nil }},
	{Type: "t/relay", Run: func(c *runtimetest.Call) error { c.Send("t/slow", "hot", c.Value); return nil }},
	{Type: "t/slow", Run: func(c *runtimetest.Call) error {
		time.Sleep(time.Millisecond)
		c.Put("out", c.Key, []byte("1"))
		return nil
	}},
	{Type: "t/cycle", Run: func(c *runtimetest.Call) error {
		time.Sleep(time.Millisecond)
		c.Send("t/cycle", c.Key, c.Value)
		return nil
	}},
	{Type: "t/start", Run: func(c *runtimetest.Call) error { c.SendLater(string(c.Value), "k", []byte("1"), 5, ""); return nil }},
	{Type: "t/failing", Run: func(*runtimetest.Call) error { return errors.New("no") }},
}

const congestedRecords = 2000

func startCongested(t *testing.T, timeout time.Duration, configure func(*runtimetest.Cluster)) *runtimetest.Cluster {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	if c.Modules["v1"] = congested; configure != nil {
		configure(c)
	}
	c.Start()
	c.Ready()
	job := c.Job("job", "v1", 3, "t/source")
	job.Checkpoints.Interval, job.Checkpoints.AlignedTimeout = 200*time.Millisecond, timeout
	retry := &job.Modules[0].Retry
	retry.Attempts, retry.Backoff, retry.MaxBackoff = 5, time.Hour, time.Hour
	c.Deploy(job)
	return c
}

func congest(c *runtimetest.Cluster) {
	records := make([]runtimetest.Record, congestedRecords)
	for i := range records {
		records[i] = runtimetest.Record{Key: []byte(strconv.Itoa(i)), Value: make([]byte, 1000)}
	}
	c.Broker.ProduceRecord("in", records...)
}

// finishCongested waits for all output, and returns the largest checkpoint and in-flight size.
func finishCongested(t *testing.T, c *runtimetest.Cluster) (stats jobmanager.CheckpointStats, bytes, inFlight int64) {
	t.Helper()
	for range 200 {
		time.Sleep(100 * time.Millisecond)
		stats, _ = c.Jobs.CheckpointStats(t.Context(), "job")
		for _, r := range stats.Recent {
			bytes, inFlight = max(bytes, r.Bytes), max(inFlight, r.Alignment.InFlightBytes)
		}
		if c.Broker.Count("out") == congestedRecords {
			return stats, bytes, inFlight
		}
	}
	t.Fatalf("%d of %d records arrived: %+v", c.Broker.Count("out"), congestedRecords, stats)
	return
}

func TestAlignedCheckpointsAreSmallerUnderBackpressure(t *testing.T) {
	run := func(timeout time.Duration, configure func(*runtimetest.Cluster)) (stats jobmanager.CheckpointStats, bytes, inFlight int64) {
		synctest.Test(t, func(t *testing.T) {
			c := startCongested(t, timeout, configure)
			congest(c)
			stats, bytes, inFlight = finishCongested(t, c)
			t.Logf("timeout %v: largest checkpoint %d bytes, %d in flight; %d aligned, %d fallbacks", timeout, bytes, inFlight, stats.Aligned, stats.Fallbacks)
		})
		return
	}
	stats, unaligned, inFlight := run(0, nil)
	if stats.Aligned+stats.Fallbacks != 0 || inFlight < 500_000 {
		t.Error("want unaligned checkpoints with a backlog")
	}
	if stats, aligned, inFlight := run(time.Minute, nil); stats.Aligned != stats.Completed || inFlight != 0 || aligned > unaligned/5 {
		t.Error("want small aligned checkpoints")
	}
	if stats, _, inFlight := run(50*time.Millisecond, nil); stats.Fallbacks == 0 || inFlight == 0 {
		t.Error("want fallbacks with a backlog")
	}
	spilling := func(c *runtimetest.Cluster) {
		c.Configure = func(config *taskmanager.Config) { config.Spill.Memory = 64 << 10 }
	}
	if stats, _, inFlight := run(time.Minute, spilling); stats.Aligned != stats.Completed || inFlight != 0 {
		t.Error("want the alignment to drain spilled messages")
	}
}

func TestAlignmentWaitsForNeitherCyclesNorRetries(t *testing.T) {
	for _, function := range []string{"t/cycle", "t/failing"} {
		synctest.Test(t, func(t *testing.T) {
			c := startCongested(t, time.Minute, nil)
			c.Call("t/start", "k", function)
			time.Sleep(time.Second)
			congest(c)
			if stats, _, inFlight := finishCongested(t, c); stats.Fallbacks != 0 || inFlight == 0 || inFlight > 200 {
				t.Errorf("%s: %d bytes in flight, %d fallbacks; want one message and none", function, inFlight, stats.Fallbacks)
			}
		})
	}
}

func TestAShutdownInterruptsAlignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCongested(t, time.Minute, nil)
		c.Call("t/start", "k", "t/failing") // the next checkpoint starts an interval later
		congest(c)
		time.Sleep(300 * time.Millisecond)
		if c.Stop(); c.Broker.Count("out") > congestedRecords/2 {
			t.Errorf("the shutdown waited for %d records", c.Broker.Count("out"))
		}
		c.Start()
		finishCongested(t, c)
	})
}

func TestANewLeaderEndsTheOldLeadersAlignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCongested(t, time.Minute, func(c *runtimetest.Cluster) { c.Processes, c.Piped = 2, true })
		congest(c)
		time.Sleep(300 * time.Millisecond)
		c.EndJobManager()
		c.Lead()
		finishCongested(t, c)
	})
}

func TestAlignmentFallsBackWhenOutputBlocksATask(t *testing.T) {
	const records = 1200 // 150 MiB of output, which only a checkpoint releases
	var calls atomic.Int64
	module := append(amplifier(&calls), runtimetest.Function{Type: "t/source", Run: func(c *runtimetest.Call) error {
		for i := range records {
			c.Send("t/amplify", strconv.Itoa(i), c.Value)
		}
		return nil
	}})
	synctest.Test(t, func(t *testing.T) {
		c := start(t, module)
		job := c.Job("job", "v1", 1, "t/source")
		job.Checkpoints.AlignedTimeout = time.Minute
		c.Deploy(job)
		c.Broker.Produce("in", "k", []byte("1"))
		time.Sleep(5 * time.Second)
		if stats, _ := c.Jobs.CheckpointStats(t.Context(), "job"); c.Broker.Count("out") != records || stats.Fallbacks != 1 {
			t.Errorf("%d calls, %d records and %d fallbacks; want %d records after 1 fallback", calls.Load(), c.Broker.Count("out"), stats.Fallbacks, records)
		}
	})
}
