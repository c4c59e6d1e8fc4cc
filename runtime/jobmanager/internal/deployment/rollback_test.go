package deployment

import (
	"testing"

	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

func TestRollbackOfARecordWithoutATrail(t *testing.T) {
	r := &registry.Record{Current: 4, Versions: make([]registry.Version, 3)}
	for i, number := range []int{1, 2, 4} { // the autoscaler's version 3 was evicted
		r.Versions[i].Number = number
	}
	deployed := func(detail string) eventlog.Event { return eventlog.Event{Kind: eventlog.Deployed, Detail: detail} }
	for _, test := range []struct {
		events []eventlog.Event
		want   int
	}{
		{[]eventlog.Event{deployed("version 2 replaces 1"), deployed("version 4 replaces 1")}, 1},
		{[]eventlog.Event{deployed("version 4 in place of 1, parallelism 3 in place of 2")}, 1},
		{[]eventlog.Event{deployed("version 4 replaces 1"), {Kind: eventlog.RolledBack, Detail: "version 4 replaces 5"}}, 1},
		{[]eventlog.Event{{Kind: eventlog.Scaled, Detail: "version 3 replaces 1"}, deployed("version 4 replaces 3")}, 1},
		{nil, 2},
	} {
		if got := previousInEvents(r, test.events); got == nil || got.Number != test.want {
			t.Errorf("%v: got %v, want version %d", test.events, got, test.want)
		}
	}
}
