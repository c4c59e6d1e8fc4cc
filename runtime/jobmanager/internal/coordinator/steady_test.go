package coordinator

import (
	"testing"
	"time"
)

var onlyOutput = Wanted{Urgent: true, Lone: true, Deferrable: true}

// exhausted returns a script that has used up its budget for output at time 0.
func exhausted(t *testing.T) *script {
	s := newScript(0, "a")
	for id := uint64(1); id <= outputBurst; id++ {
		if s.at(0, onlyOutput); s.c.Open() == nil {
			t.Fatalf("epoch %d of the burst was deferred", id)
		}
		s.at(0, ack("a", id))
		s.at(0, Committed{Number: id})
	}
	if got := s.at(1, onlyOutput); got != "wake:100" {
		t.Fatalf("after the burst: got %q, want wake:100", got)
	}
	return s
}

func TestOutputAloneHasABudget(t *testing.T) {
	s := exhausted(t)
	rate, longest := s.runEpochs(10*time.Second, onlyOutput, 0, func(uint64) int64 { return 1 })
	if rate < 9.9 || rate > 10.1 || longest != outputGap {
		t.Errorf("%.1f epochs a second, at most %v apart; want 10, and %v", rate, longest, outputGap)
	}
}

func TestOtherWantsIgnoreTheBudgetForOutput(t *testing.T) {
	for _, e := range []Event{Wanted{Urgent: true}, Wanted{Now: true}, Wanted{Full: true}, Wanted{Now: true, Full: true}, Asked{}} {
		s := exhausted(t)
		if got := s.at(2, Wanted{}); got != "wake:100" {
			t.Errorf("a change of state: got %q, want wake:100", got)
		}
		if got := s.at(3, e); got != "trigger:11" {
			t.Errorf("%+v: got %q, want trigger:11", e, got)
		}
		s.at(4, ack("a", 11))
		s.at(4, Committed{Number: 11})
		if got := s.at(5, onlyOutput); got != "wake:100" {
			t.Errorf("after %+v: got %q, want wake:100", e, got)
		}
	}
}
