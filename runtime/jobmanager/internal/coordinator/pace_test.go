package coordinator

import (
	"testing"
	"time"
)

func TestThrottleDelaysOnlyWantedEpochs(t *testing.T) {
	for _, interval := range []time.Duration{0, 10 * time.Millisecond} {
		s := newScript(interval, "a")
		for i, l := range []line{
			{0, Wanted{Urgent: true}, "trigger:1"},
			{1, ack("a", 1), "commit:1"},
			{1, Throttled{Gap: time.Second}, ""},
			{1, Committed{Number: 1}, "complete:1"},
			{20, Wanted{Urgent: true, Lone: true}, "wake:1000"},
			{30, Asked{}, "trigger:2"},
			{31, ack("a", 2), "commit:2"},
			{31, Committed{Number: 2}, "complete:2"},
			{50, Wanted{Urgent: true}, "wake:1030"},
			{60, Throttled{}, "trigger:3"},
		} {
			if got := s.at(l.ms, l.e); got != l.want {
				t.Fatalf("interval %v, line %d: got %q, want %q", interval, i, got, l.want)
			}
		}
	}
}

// runEpochs commits epochs of 10 ms back to back for a time, and returns their requests per second
// and the longest time between two triggers.
func (s *script) runEpochs(d time.Duration, want Wanted, budget int, cost func(epoch uint64) int64) (rate float64, longest time.Duration) {
	began, requests := s.now, int64(0)
	for s.now.Sub(began) < d {
		previous := later(s.c.last, began)
		if wake, ok := s.c.Step(s.now, want)[0].(Wake); ok {
			s.now = wake.At
			s.c.Step(s.now, Ticked{})
		}
		id := s.c.Open().ID
		longest, s.now, requests = max(longest, s.now.Sub(previous)), s.now.Add(10*time.Millisecond), requests+cost(id)
		s.c.Step(s.now, ack("a", id))
		s.c.Charge(s.now, cost(id), budget)
		s.c.Step(s.now, Committed{Number: id})
	}
	return float64(requests) / s.now.Sub(began).Seconds(), longest
}

func TestRequestBudget(t *testing.T) {
	const ms = time.Millisecond
	s, urgent := newScript(0, "a"), Wanted{Urgent: true, Lone: true}
	usual := func(epoch uint64) int64 { // 20 per epoch, half of them in sweeps
		switch {
		case epoch == 1:
			return 1e6 // a restore
		case epoch%16 == 0:
			return 170
		}
		return 10
	}
	for _, phase := range []struct {
		name           string
		idle, duration time.Duration
		want           Wanted
		budget         int
		cost           func(uint64) int64
		rate           float64 // 0 is any
		longest        time.Duration
	}{
		{"a burst after a restore", 0, 3 * time.Second, urgent, 100, usual, 0, 10 * ms},
		{"the bucket runs empty", 0, time.Minute, urgent, 100, usual, 0, 300 * ms},
		{"sustained load", 0, 10 * time.Minute, urgent, 100, usual, 100, 300 * ms},
		{"full buffers", 0, time.Minute, Wanted{Urgent: true, Full: true}, 100, usual, 2000, 10 * ms},
		{"no debt from full buffers", 0, 10 * time.Minute, urgent, 100, usual, 100, 350 * ms},
		{"huge compactions", 0, time.Minute, urgent, 100, func(uint64) int64 { return 1e6 }, 0, 5 * time.Second},
		{"a burst after a pause", 3 * time.Minute, 3 * time.Second, urgent, 100, usual, 0, 10 * ms},
		{"no budget", 0, time.Minute, urgent, 0, usual, 2000, 10 * ms},
	} {
		s.now = s.now.Add(phase.idle)
		rate, longest := s.runEpochs(phase.duration, phase.want, phase.budget, phase.cost)
		if longest > phase.longest || phase.rate > 0 && (rate < 0.99*phase.rate || rate > 1.01*phase.rate) {
			t.Errorf("%s: %.1f requests/s and gaps up to %v, want %v and %v", phase.name, rate, longest, phase.rate, phase.longest)
		}
	}
}

func TestChangesThatFillTheMemoryOverrideTheIntervalButNotTheThrottle(t *testing.T) {
	s := newScript(time.Minute, "a")
	for i, l := range []line{
		{0, Wanted{Urgent: true}, "trigger:1"},
		{1, ack("a", 1), "commit:1"},
		{1, Committed{Number: 1}, "complete:1"},
		{20, Wanted{Now: true, Full: true}, "trigger:2"},
		{21, ack("a", 2), "commit:2"},
		{21, Throttled{Gap: time.Second}, ""},
		{21, Committed{Number: 2}, "complete:2"},
		{30, Wanted{}, "wake:60020"},
		{40, Wanted{Now: true, Full: true}, "wake:1020"},
	} {
		if got := s.at(l.ms, l.e); got != l.want {
			t.Fatalf("line %d: got %q, want %q", i, got, l.want)
		}
	}
}
