package integration_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

var tumblingTens = abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10}

func TestTheWatermarkWaitsForANewPartitionOfAnotherTask(t *testing.T) {
	onBothKafkaClients(t, 1, func(t *testing.T, k *kafkaInput) {
		c := k.start(windowSums(nil))
		c.Deploy(sumsJob(c, 2, tumblingTens, functions.Watermark{}))
		time.Sleep(time.Second)
		k.growTo(2)
		k.write(k.plain, 1, "new", 5, 10)
		k.write(k.plain, 0, "old", 5, 10)
		settlesOn(t, c, "new 0-10/0 1", "old 0-10/0 1")
	})
}

func TestAnOpenTransactionEndsIdleness(t *testing.T) {
	onBothKafkaClients(t, 2, func(t *testing.T, k *kafkaInput) {
		c := k.start(windowSums(nil))
		c.Deploy(sumsJob(c, 2, tumblingTens, functions.Watermark{IdleTimeout: time.Second}))
		settlesOn(t, c)
		k.check(k.transactional.BeginTransaction())
		k.write(k.transactional, 1, "b", 5)
		k.write(k.plain, 1, "c", 15)
		k.write(k.plain, 0, "z", 100)
		if e := settlesOn(t, c).EventTime; e.Slowest != "in[1]" || !strings.Contains(e.Reason, "open transaction") {
			t.Errorf("%+v", e)
		}
		k.check(k.transactional.EndTransaction(t.Context(), kgo.TryCommit))
		settlesOn(t, c, "b 0-10/0 1", "c 10-20/0 1")
	})
}

func TestOneWrongTimestampInLiveInputMakesNothingLate(t *testing.T) {
	const day, now = 86_400_000, 946_684_800_000 // the start of synctest's clock
	for name, test := range map[string]struct {
		times []int64
		pace  time.Duration
	}{
		"next day":     {[]int64{1, 2, day, 3}, 2 * time.Second},
		"first record": {[]int64{day, 1, 2, 3}, 2 * time.Second},
		"the present":  {[]int64{1, 2, now, 3}, 2 * time.Second},
		"slow feed":    {[]int64{1, 2, day, 3}, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, rollup)
				c.Deploy(rollupJob(c, 2, functions.Watermark{IdleTimeout: time.Second}))
				for _, at := range append(test.times, 100) {
					produceAt(c, "a", at)
					time.Sleep(test.pace)
				}
				if e := settlesOn(t, c, "3@99").EventTime; e.Outliers != 1 {
					t.Errorf("%+v", e)
				}
			})
		})
	}
}

func TestAJumpWithoutANextRecordTakesEffectDespiteACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, rollup)
		c.Deploy(rollupJob(c, 2, functions.Watermark{}))
		produceAt(c, allPartitions, 5, 3_600_000)
		time.Sleep(time.Second)
		c.Crash()
		c.Start()
		settlesOn(t, c, "4@99")
	})
}

func TestTheWatermarkOfIdleInputFollowsTheClockOnRequest(t *testing.T) {
	onBothKafkaClients(t, 2, func(t *testing.T, k *kafkaInput) {
		from, minutes := time.Now().UnixMilli(), abi.Windows{Kind: abi.WindowSliding, Size: 60_000, Slide: 60_000}
		waits, follows := k.start(windowSums(nil)), k.start(windowSums(nil))
		waits.Deploy(sumsJob(waits, 2, minutes, functions.Watermark{IdleTimeout: time.Second}))
		follows.Deploy(sleepy(sumsJob(follows, 3, minutes, functions.Watermark{IdleTimeout: time.Second, FollowClock: true})))
		k.write(k.plain, 0, "a", from)
		time.Sleep(45 * time.Second)
		settlesOn(t, follows)
		k.write(k.plain, 1, "a", time.Now().UnixMilli())
		settlesOn(t, follows, fmt.Sprintf("a %d-%d/0 2", from, from+60_000))
		if e := settlesOn(t, waits).EventTime; !strings.Contains(e.Reason, "followClock") {
			t.Errorf("%+v", e)
		}
		stateAfter(t, follows, time.Second, "job", jobmanager.Sleeping)
	})
}

// The sparse partition starts after the dense one, and covers 20 times as much event time per record.
func TestABackfillIsAlignedByDefault(t *testing.T) {
	const records = 40_000
	synctest.Test(t, func(t *testing.T) {
		k := newKafkaInput(t, 2, false)
		for partition, key := range []string{"dense", "sparse"} {
			times := make([]int64, records)
			for i := range times {
				times[i] = int64(1 + records*partition + i*(1+19*partition))
			}
			// Long keys keep the tasks' queues short, so that the function sees how far each partition is read.
			k.write(k.plain, int32(partition), key+strings.Repeat(".", 200), times...)
		}
		var dense, sparse, lead atomic.Int64
		c := k.start(runtimetest.Module{{Type: "t/entry", EventTime: &functions.EventTimeSpec{}, Run: func(c *runtimetest.Call) error {
			if strings.HasPrefix(c.Key, "sparse") {
				if n := sparse.Add(1); c.Time != 1+records+20*(n-1) {
					return fmt.Errorf("record %d has time %d", n, c.Time)
				} else if n%100 == 0 {
					time.Sleep(time.Millisecond) // or the whole partition could be read within one checkpoint
				}
			} else if n := dense.Add(1); n == records*3/4 {
				lead.Store(sparse.Load())
			} else if n%100 == 0 {
				time.Sleep(5 * time.Millisecond)
			}
			return nil
		}}})
		c.Deploy(rollupJob(c, 2, functions.Watermark{}))
		// The dense partition stays the slowest after its last record, and must then release the other.
		if view := settlesOn(t, c); view.In != 2*records || view.DeadLetters > 0 || lead.Load() > records*3/4 {
			t.Errorf("read %d records, %d out of order; the sparse partition ran %d ahead", view.In, view.DeadLetters, lead.Load())
		}
	})
}

func TestAFileWithoutAWatermarkSettingMakesNothingLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead"))
		c.Modules["v1"] = windowSums(func(string) bool { time.Sleep(time.Millisecond); return false })
		c.Start()
		c.Ready()
		var want []string
		for _, key := range []string{"a", "b"} {
			for at := range int64(2000) {
				produceOnes(c, key, at)
			}
			want = append(want, key+" 0-1000/0 1000", key+" 1000-2000/0 1000")
		}
		job := sumsJob(c, 1, abi.Windows{Kind: abi.WindowSliding, Size: 1000, Slide: 1000}, functions.Watermark{})
		job.Ingresses[0].File, job.Ingresses[0].Bounded = &functions.FileSource{Path: "in.jsonl"}, &functions.Bound{Type: "latest"}
		c.Deploy(job)
		settlesOn(t, c, want...)
	})
}

// reportingWindows runs two window functions. Each firing of t/report calls a service, and if
// forward is set, the result adds 100 to t/sum.
func reportingWindows(t *testing.T, down *atomic.Bool, forward bool) (*runtimetest.Cluster, *functions.Job) {
	module := windowSums(nil)
	module[0] = runtimetest.Function{Type: "t/report", States: module[1].States, Run: func(c *runtimetest.Call) error {
		switch string(abi.PseudoHeader(c.Ext, abi.HeaderHandler)) {
		case abi.HandlerFire:
			c.Effect(abi.Op{Kind: abi.Request, Target: []byte("reports"), Type: []byte("GET"), Key: []byte("/"), Topic: []byte("done")})
		case "done":
			if forward {
				c.Send("t/sum", c.Key, []byte("100"))
			}
		default:
			return module[1].Run(c)
		}
		return nil
	}}
	c := runtimetest.New(t, runtimetest.NewBroker(1, "in", "out", "dead"))
	c.Modules["v1"] = module
	c.Configure = func(config *taskmanager.Config) {
		config.CallService = func(context.Context, *router.ServiceRequest) (router.ServiceResponse, error) {
			return router.ServiceResponse{Status: map[bool]int{true: 503, false: 200}[down.Load()]}, nil
		}
	}
	c.Start()
	c.Ready()
	job := sumsJob(c, 2, tumblingTens, functions.Watermark{})
	report, sum := &job.Modules[0].Description.Functions[0], &job.Modules[0].Description.Functions[1]
	report.Step, report.States, report.EventTime = false, sum.States, &functions.EventTimeSpec{}
	report.Handlers = append([]functions.HandlerSpec{{Name: "done", Access: abi.AccessInternal}}, sum.Handlers...)
	job.Ingresses[0].Topics[0].Targets = typeNames(t, "t/report", "t/sum")
	job.Services = []functions.Service{{
		ID: "reports", URL: "http://reports.invalid", Concurrency: 8, RetryOn: []int{503},
		Retry: functions.Retry{Attempts: 99, Backoff: 5 * time.Second, MaxBackoff: 5 * time.Second},
	}}
	return c, job
}

func produceOnes(c *runtimetest.Cluster, key string, times ...int64) {
	for _, at := range times {
		c.Broker.ProduceRecord("in", runtimetest.Record{Key: []byte(key), Value: []byte("1"), Time: time.UnixMilli(at)})
	}
}

func TestAServiceOutageDoesNotStopAnUnrelatedWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		down.Store(true)
		c, job := reportingWindows(t, &down, false)
		c.Deploy(job)
		produceOnes(c, "a", 5, 15, 25)
		settlesOn(t, c, "a 0-10/0 1", "a 10-20/0 1")
	})
}

func TestADownstreamWindowWaitsThroughAServiceOutage(t *testing.T) {
	for _, relation := range []string{"observed", "declared", "only input"} {
		t.Run(relation, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var down atomic.Bool
				c, job := reportingWindows(t, &down, true)
				before, result := []string{}, "a 10-20/0 101"
				switch relation {
				case "declared":
					job.Modules[0].Description.Functions[1].EventTime.After = typeNames(t, "t/report")
				case "only input":
					job.Ingresses[0].Topics[0].Targets, result = typeNames(t, "t/report"), "a 10-20/0 100"
				case "observed":
					produceOnes(c, "a", 5)
					before = []string{"a 0-10/0 101"}
				}
				c.Deploy(job)
				produceOnes(c, "a", 15)
				settlesOn(t, c, before...)
				c.Crash()
				c.Start()
				down.Store(true)
				produceOnes(c, "a", 25)
				if e := settlesOn(t, c, before...).EventTime; e.Waiting["t/sum"] != "calls to service reports" {
					t.Errorf("%+v", e)
				}
				down.Store(false)
				settlesOn(t, c, append(before, result)...)
			})
		})
	}
}
