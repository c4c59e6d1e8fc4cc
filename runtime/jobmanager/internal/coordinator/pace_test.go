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
