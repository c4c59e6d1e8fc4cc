package sim_test

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/runtime/internal/sim"
)

// ofClerk makes records of the clerk k0 of a text with commas between them.
func ofClerk(text string) (records []sim.Record) {
	for value := range strings.SplitSeq(text, ", ") {
		if value != "" {
			records = append(records, sim.Record{Key: "k0", Value: value})
		}
	}
	return records
}

// Planted bugs show the rest.
func TestAnAuditTellsWhatMayComeOfOrdersFromWhatMayNot(t *testing.T) {
	const armed, disarmed = "1 arm k0 10, 2 disarm k0 0", "1 100 1 arm k0 10, 2 120 2 disarm k0 0"
	for _, test := range []struct {
		name, orders, journal, dead, check string
		owed                               int
	}{
		{"a timer that comes", "1 arm k0 10", "1 100 1 arm k0 10, 2 110 1 ring k0 110", "", "", 0},
		{"one that has not yet", "1 arm k0 10", "1 100 1 arm k0 10", "", "", 1},
		{"one that is a ms early", "1 arm k0 10", "1 100 1 arm k0 10, 2 109 1 ring k0 110", "", "timers", 0},
		{"one of an attempt that was taken back", "1 arm k0 10", "1 100 1 arm k0 10, 2 110 1 ring k0 105", "", "timers", 1},
		{"one that is taken back", armed, disarmed, "", "", 0},
		{"and comes", armed, disarmed + ", 3 120 1 ring k0 110", "", "timers", 0},
		{"and comes where a message may have failed", armed + ", 3 stall k0 0", disarmed + ", 3 120 1 ring k0 110, 4 120 3 stall k0 0", "", "", 0},
		{"a dead letter", "1 poison k0 0", "", "1 poison k0 0", "", 0},
		{"twice", "1 poison k0 0", "", "1 poison k0 0, 1 poison k0 0", "poison", 0},
		{"of a message that is done too", "1 stall k0 50", "1 100 1 stall k0 50", "1 stall k0 50", "poison", 0},
		{"of one that does not fail", "1 note k0 0", "", "1 note k0 0", "poison", 0},
		{"output of one that has failed", "1 poison k0 0", "1 100 1 poison k0 0", "", "poison", 0},
		{"state of one that has failed", "1 poison k0 0, 2 note k0 0", "2 100 2 note k0 0", "1 poison k0 0", "history", 0},
	} {
		a := sim.NewAudit(ofClerk(test.orders), [][]sim.Record{ofClerk(test.journal)}, [][]sim.Record{ofClerk(test.dead)})
		if a.Check != test.check || len(a.Owed) != test.owed {
			t.Errorf("%s: check %q (%s), owed %v; want %q, and %d owed", test.name, a.Check, a.Violation, a.Owed, test.check, test.owed)
		}
	}
}
