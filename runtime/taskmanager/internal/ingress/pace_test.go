package ingress

import "testing"

func TestPollsFollowTheCostOfInvocations(t *testing.T) {
	var p pace
	var fuel, invocations uint64
	for i, step := range []struct {
		calls, each uint64
		want        int
	}{
		{PollRecords, 5000, PollRecords},
		{PollRecords, pollFuel / 10, 10},
		{1, 5000, 10}, // one cheap request is no evidence
		{10, 3 * pollFuel, 1},
		{PollRecords, 0, PollRecords},
	} {
		fuel, invocations = fuel+step.calls*step.each, invocations+step.calls
		if p.observe(fuel, invocations); p.records != step.want || p.slow() != (step.want < PollRecords) {
			t.Errorf("step %d: %d records, slow = %t; want %d", i, p.records, p.slow(), step.want)
		}
	}
}
