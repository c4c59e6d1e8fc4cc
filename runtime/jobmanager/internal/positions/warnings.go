package positions

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/offsetplan"
)

// Warnings describes the risks of the new offsets in rows.
func Warnings(job *functions.Job, rows []offsetplan.Row, acceptRepeats bool) (warnings []string) {
	add := func(text string, applies func(r offsetplan.Row) bool) {
		if slices.ContainsFunc(rows, func(r offsetplan.Row) bool { return r.New != nil && applies(r) }) {
			warnings = append(warnings, text)
		}
	}
	repeats := func(r offsetplan.Row) bool { return r.MayRepeat() }
	add("the old offsets belong to another log, so Weir cannot tell which records are skipped or read again",
		func(r offsetplan.Row) bool { return r.Replaced })
	add("skipped records never reach the state or the output", func(r offsetplan.Row) bool { return r.Skipped > 0 })
	add("records that are read again count twice in state, repeat their output, can be late for event time, and can bring back erased keys", repeats)
	if len(job.Services) == 0 {
		return warnings
	}
	if acceptRepeats {
		add("the service calls of those records are sent again, and can take effect twice", repeats)
	} else {
		add("service calls are held until you decide them with weir calls: those of the records up to the current end, and also those of pending work; "+
			"requests and timers wait until the records are processed; to avoid both, add --accept-repeats", repeats)
	}
	add("the log has lost records that the job had read, so new records reuse their offsets and idempotency keys, and a service may ignore their calls",
		func(r offsetplan.Row) bool { return !r.Replaced && r.Position != nil && *r.Position > *r.End })
	return warnings
}
