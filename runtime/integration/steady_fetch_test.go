package integration_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
)

func delayFetches(s *steadyJob) { s.delaying = true }

// delaysFetches streams for a while, and reports whether fetches were delayed at the end.
func (s *steadyJob) delaysFetches() bool {
	s.stream(500 * time.Millisecond)
	before := s.delays.Load()
	s.stream(300 * time.Millisecond)
	return s.delays.Load() > before
}

func TestWhichSteadyStreamsDelayTheirFetches(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*functions.Job)
		want   bool
	}{
		"auto":       {func(*functions.Job) {}, true},
		"100ms":      {func(j *functions.Job) { j.Checkpoints.Interval = 100 * time.Millisecond }, true},
		"99ms":       {func(j *functions.Job) { j.Checkpoints.Interval = 99 * time.Millisecond }, false},
		"lowLatency": {func(j *functions.Job) { j.Checkpoints.Interval, j.Checkpoints.LowLatency = 100*time.Millisecond, true }, false},
		"earlier rules": {func(j *functions.Job) {
			j.Checkpoints.Interval, j.Compatibility = 100*time.Millisecond, functions.Release060
		}, false},
		"at-least-once": {func(j *functions.Job) {
			j.Checkpoints.Interval, j.Egresses[0].Delivery = 100*time.Millisecond, functions.AtLeastOnce
		}, false},
	} {
		steadyTest(t, nil, func(s *steadyJob) { s.delaying = true; c.change(s.job) }, func(s *steadyJob) {
			if got := s.delaysFetches(); got != c.want {
				s.t.Errorf("%s: fetches are delayed: %v, want %v", name, got, c.want)
			}
		})
	}
	steadyTest(t, &functions.EventTimeSpec{Ordered: &functions.OrderSpec{}}, func(s *steadyJob) {
		s.delaying, s.job.Checkpoints.Interval = true, 100*time.Millisecond
	}, func(s *steadyJob) {
		if s.delaysFetches() {
			s.t.Error("a job with an ordered function delays fetches")
		}
	})
}

func TestASteadyStreamStopsDelayingFetchesWhileCallersWait(t *testing.T) {
	steadyTest(t, nil, delayFetches, func(s *steadyJob) {
		if !s.delaysFetches() {
			s.t.Fatal("no fetch is delayed")
		}
		s.Call("t/echo", "k", "hello")
		synctest.Wait()
		for n := range int64(10) {
			time.Sleep(streamStep)
			if s.produce("a", "call"); s.calls.Load() != n+1 {
				s.t.Fatalf("service call %d was not sent at once", n)
			}
		}
	})
}

// A payment reaches Kafka 1 ms before its timeout, in every phase of the fetches and commits. The keys
// are mostly in other tasks than their partitions.
func TestASteadyStreamFetchesBeforeItFiresATimer(t *testing.T) {
	for _, timeout := range []int{30, 400} { // shorter and longer than an epoch
		for phase := range 10 {
			steadyTest(t, nil, delayFetches, func(s *steadyJob) {
				if !s.delaysFetches() {
					s.t.Fatal("no fetch is delayed")
				}
				s.stream(time.Duration(phase) * streamStep)
				key := fmt.Sprint("order", phase)
				s.produce(key, fmt.Sprint("timeout ", timeout))
				for s.due.Load() == 0 || time.Now().UnixMilli() < s.due.Load()-1 {
					time.Sleep(time.Millisecond)
					s.produce(key, "tick")
				}
				s.produce(key, "paid")
				s.stream(100 * time.Millisecond)
				if late := s.expiry.Load(); s.fired.Load() != 1 || late > 70 || timeout > 100 && late > 0 {
					s.t.Fatalf("timeout of %d ms in phase %d: paid %d, and %d ms late", timeout, phase, s.fired.Load(), late)
				}
				if again := s.delaysFetches(); timeout > 100 && !again {
					s.t.Fatalf("phase %d: no fetch is delayed after the timer", phase)
				}
			})
		}
	}
}
