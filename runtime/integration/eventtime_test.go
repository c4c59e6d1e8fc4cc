package integration_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// periodCounter counts the bytes of its messages per period of event time, and calls done with each
// total. Its timers have no value.
func periodCounter(name string, period int64, done func(c *runtimetest.Call, n int)) runtimetest.Function {
	return runtimetest.Function{Type: name, States: []string{"open"}, EventTime: &functions.EventTimeSpec{}, Run: func(c *runtimetest.Call) error {
		last := c.Time/period*period + period - 1
		mark, open := fmt.Sprintf("[%d]", last), string(c.States[0])
		switch {
		case len(c.Value) == 0:
			done(c, strings.Count(open, mark))
			c.Set(0, []byte(strings.ReplaceAll(open, mark, "")))
		case c.Time <= c.Watermark():
			c.Put("out", c.Key, fmt.Append(nil, "late@", c.Time))
		default:
			c.Set(0, []byte(open+strings.Repeat(mark, len(c.Value))))
			c.SendAt(name, c.Key, nil, last, mark)
		}
		return nil
	}}
}

// rollup counts records per key and 10 ms, and adds those counts up per 100 ms. Records and counts
// both pass through a function without a watermark.
var rollup = runtimetest.Module{
	{Type: "t/entry", Run: func(c *runtimetest.Call) error { c.Send("t/tens", "k"+c.Key, c.Value); return nil }},
	periodCounter("t/tens", 10, func(c *runtimetest.Call, n int) { c.Send("t/relay", "r"+c.Key, make([]byte, n)) }),
	{Type: "t/relay", Run: func(c *runtimetest.Call) error { c.Send("t/hundreds", "all", c.Value); return nil }},
	periodCounter("t/hundreds", 100, func(c *runtimetest.Call, n int) { c.Put("out", c.Key, fmt.Appendf(nil, "%d@%d", n, c.Time)) }),
}

// allPartitions has a one-letter key for each of 4 partitions.
const allPartitions = "abcd"

func produceAt(c *runtimetest.Cluster, keys string, times ...int64) {
	var records []runtimetest.Record
	for _, at := range times {
		for _, key := range []byte(keys) {
			records = append(records, runtimetest.Record{Key: []byte{key}, Value: []byte("x"), Time: time.UnixMilli(at)})
		}
	}
	c.Broker.ProduceRecord("in", records...)
}

// settlesOn advances the synctest clock by 10 s and checks the values of the output, in any order.
func settlesOn(t *testing.T, c *runtimetest.Cluster, want ...string) jobmanager.JobView {
	t.Helper()
	time.Sleep(10 * time.Second)
	var got []string
	for _, r := range c.Broker.Records("out") {
		got = append(got, string(r.Value))
	}
	view, err := c.Jobs.Job(t.Context(), "job")
	if slices.Sort(got); err != nil || !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Fatalf("output %q, want %q; job is %s %s at %+v, %v", got, want, view.State, view.Error, view.EventTime, err)
	}
	return view
}

func rollupJob(c *runtimetest.Cluster, parallelism int, w functions.Watermark) *functions.Job {
	job := c.Job("job", "v1", parallelism, "t/entry")
	job.Ingresses[0].Watermark = w
	return job
}

func TestEventTimeSurvivesRecoveryRescalingAndSavepoints(t *testing.T) {
	onEveryBackend(t, rollup, func(t *testing.T, b *backed) {
		c, w := b.Cluster, functions.Watermark{OutOfOrderness: 20 * time.Millisecond}
		c.Deploy(rollupJob(c, 2, w))
		produceAt(c, allPartitions, 20)
		var want []string
		for i, interrupt := range []func(){
			func() {},
			func() { c.Crash(); c.Start(); running(t, c, "job") },
			func() { scale(t, c, 5) },
			func() { scale(t, c, 1) },
			func() { moved(t, c, rollupJob(c, 3, w), "moved") },
		} {
			base := int64(i) * 100
			produceAt(c, allPartitions, base+95, base+75)
			produceAt(c, "abc", base+120) // these partitions must keep their watermarks
			settlesOn(t, c, want...)
			interrupt()
			produceAt(c, "d", base+74, base+120)
			want = append(want, fmt.Sprint("late@", base+74), fmt.Sprint("12@", base+99))
			if e := settlesOn(t, c, want...).EventTime; e.Late != uint64(i+1) || e.Watermark.UnixMilli() != base+99 {
				t.Fatalf("round %d: %+v", i, e)
			}
		}
	})
}

func TestTheEndOfInputFiresAllTimersUpstreamFirst(t *testing.T) {
	reversed := slices.Clone(rollup)
	slices.Reverse(reversed)
	reversed[0].EventTime = &functions.EventTimeSpec{After: typeNames(t, "t/tens")}
	for _, module := range []runtimetest.Module{rollup, reversed} {
		synctest.Test(t, func(t *testing.T) {
			c := start(t, module)
			produceAt(c, "abc", 5, 50, 150)
			c.Deploy(bounded(c, 6, "t/entry"))
			if view := settlesOn(t, c, "6@99", "3@199"); view.State != jobmanager.Finished || !view.EventTime.Ended {
				t.Errorf("job is %s at %+v", view.State, view.EventTime)
			}
		})
	}
}

func typeNames(t *testing.T, names ...string) (all []functions.TypeName) {
	for _, name := range names {
		parsed, err := functions.ParseTypeName(name)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, parsed)
	}
	return all
}

func TestAnEmptyPartitionHoldsTheWatermarkUntilItIsIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, rollup)
		c.Deploy(sleepy(rollupJob(c, 2, functions.Watermark{IdleTimeout: 15 * time.Second})))
		produceAt(c, "abc", 5, 100)
		if e := settlesOn(t, c).EventTime; e.Slowest != "in[3]" || !e.Watermark.IsZero() {
			t.Errorf("%+v", e)
		}
		settlesOn(t, c, "3@99")
		stateAfter(t, c, time.Minute, "job", jobmanager.Sleeping)
		produceAt(c, "d", 7)
		if e := settlesOn(t, c, "3@99", "late@7").EventTime; e.Watermark.UnixMilli() != 99 {
			t.Errorf("the watermark has moved: %+v", e)
		}
	})
}

func TestAFutureTimestampMakesNothingLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, rollup)
		c.Deploy(rollupJob(c, 2, functions.Watermark{}))
		for _, at := range []int64{5, time.Now().AddDate(50, 0, 0).UnixMilli(), 6, time.Now().AddDate(-1, 0, 0).UnixMilli(), 7} {
			produceAt(c, allPartitions, at)
			settlesOn(t, c)
		}
		produceAt(c, allPartitions, 100)
		if e := settlesOn(t, c, "12@99").EventTime; e.Outliers != 8 || e.Late != 0 {
			t.Errorf("%+v", e)
		}
	})
}

func TestAMessageThatAwaitsARetryHoldsTheWatermark(t *testing.T) {
	for _, failing := range []int{0, 1, 2} {
		synctest.Test(t, func(t *testing.T) {
			var repaired atomic.Bool
			module := slices.Clone(rollup)
			module[failing].Run = func(c *runtimetest.Call) error {
				if !repaired.Load() && strings.HasSuffix(c.Key, "a") {
					return errors.New("not yet")
				}
				return rollup[failing].Run(c)
			}
			c := start(t, module)
			job := rollupJob(c, 2, functions.Watermark{})
			job.Modules[0].Retry = functions.Retry{Attempts: 9, Backoff: 4 * time.Second, MaxBackoff: 4 * time.Second}
			c.Deploy(job)
			produceAt(c, allPartitions, 5, 100)
			settlesOn(t, c)
			repaired.Store(true)
			settlesOn(t, c, "4@99")
		})
	}
}

func TestALateMessageIsCountedOnceDespiteRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, runtimetest.Module{{Type: "t/entry", EventTime: &functions.EventTimeSpec{}, Run: func(c *runtimetest.Call) error {
			if c.Time == 1 {
				return errors.New("always")
			}
			return nil
		}}})
		job := rollupJob(c, 1, functions.Watermark{})
		job.Modules[0].Retry = functions.Retry{Attempts: 3, Backoff: time.Second, MaxBackoff: time.Second}
		c.Deploy(job)
		produceAt(c, allPartitions, 100)
		settlesOn(t, c)
		produceAt(c, "a", 1, 2, 3)
		if e := settlesOn(t, c).EventTime; e.Late != 3 {
			t.Errorf("%d late messages, want 3", e.Late)
		}
	})
}

// Each timer passes a message to another key of the same function, which sets the next timer.
func TestTimersInADeclaredCycleFireInTimeOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, runtimetest.Module{{Type: "t/entry", EventTime: &functions.EventTimeSpec{After: typeNames(t, "t/entry")}, Run: func(c *runtimetest.Call) error {
			if len(c.Value) > 0 {
				c.SendAt(c.Function, c.Key, nil, c.Time+10, "")
			} else if c.Put("out", c.Key, fmt.Append(nil, c.Time, c.Watermark())); c.Time < 30 {
				c.Send(c.Function, c.Key+"+", []byte("x"))
			}
			return nil
		}}})
		produceAt(c, "a", 0, 15)
		c.Deploy(bounded(c, 3, "t/entry"))
		settlesOn(t, c, "10 10", "20 20", "25 25", "30 30", "35 35")
	})
}

func TestAlignmentPausesAPartitionThatIsFarAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const records = 70_000
		c := start(t, runtimetest.Module{{Type: "t/entry", EventTime: &functions.EventTimeSpec{}, Run: func(*runtimetest.Call) error { return nil }}})
		produceAt(c, "abc", 1)
		for i := range int64(records) {
			produceAt(c, "d", i)
		}
		c.Deploy(rollupJob(c, 4, functions.Watermark{MaxDrift: time.Second}))
		if in := settlesOn(t, c).In; in >= records {
			t.Fatalf("read %d records without pausing", in)
		}
		produceAt(c, "abc", records)
		if in := settlesOn(t, c).In; in != records+6 {
			t.Errorf("read %d records after the others caught up", in)
		}
	})
}

func TestInvalidEventTimersBecomeDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := func(c *runtimetest.Call) error {
			at, err := strconv.ParseInt(string(c.Value), 10, 64)
			c.SendAt(c.Function, c.Key, nil, at, "")
			return err
		}
		c := start(t, runtimetest.Module{{Type: "t/plain", Run: set}, {Type: "t/timed", Run: set, EventTime: &functions.EventTimeSpec{}}})
		c.Deploy(c.Job("job", "v1", 1))
		explained(t, c.Call("t/plain", "a", "5").Problem, "invocation-failed", "not registered as an event-time function")
		explained(t, c.Call("t/timed", "a", "253402300800000").Problem, "invocation-failed", "1970 to 9999")
		wait(t, c, "dead", 2)
	})
}
