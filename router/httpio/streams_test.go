package httpio

import "testing"

func TestStreamLimits(t *testing.T) {
	s := newStreams()
	s.limit = maxUserSubscriptions + 1
	admitted := 0
	for s.add("ann") == nil {
		admitted++
	}
	if admitted != maxUserSubscriptions || s.add("bob") != nil || s.add("") == nil {
		t.Fatalf("one user has %d subscriptions, and the listener %d of %d", admitted, s.total, s.limit)
	}
	s.remove("ann")
	if problem := s.add("ann"); problem != nil {
		t.Errorf("after one has ended: %v", problem)
	}
}
