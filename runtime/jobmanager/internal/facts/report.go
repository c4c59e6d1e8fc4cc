package facts

import (
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/stored/report"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// reportLifetime is how long an acknowledged report stays readable.
const reportLifetime = 7 * 24 * time.Hour

// OpenReport starts the report of a replay in m, which has returned from the checkpoint undo to point.
// If the point's own report is open, its differences are part of the restored state, and stay.
func OpenReport(m *checkpoint.Manifest, point, undo uint64, holdsCalls bool) {
	r := &m.Report
	if !r.Open() {
		r.Counts, r.Acknowledged, r.Expires, r.Rewound = nil, 0, 0, 0
	}
	if !r.HoldsCalls || !holdsCalls {
		r.HoldsFor = 0
	}
	r.Backup, r.Resumed = 0, 0
	r.Time, r.Point, r.Undo, r.HoldsCalls = max(m.Time.UnixMilli(), 1), point, undo, holdsCalls
}

// ReportRepeatedWork adds to the open report of m how much work its replay repeats, and whether it
// skips the output.
func ReportRepeatedWork(m, point *checkpoint.Manifest, skips bool) {
	r := &m.Report
	r.Rewound, r.RepeatedOutput = max(r.Rewound, m.Time.Sub(point.Time).Milliseconds()), replayplan.Publish
	if skips {
		r.RepeatedOutput = replayplan.Skip
	}
}

// ReportMissingInput adds to the open report of m what its replay lacks.
func ReportMissingInput(m *checkpoint.Manifest, gap bool, missing int64) {
	counts := map[string]int64{}
	maps.Copy(counts, m.Report.Counts)
	if gap {
		counts[string(report.Gap)] = 1
	}
	if missing > 0 {
		counts[string(report.Missing)] += missing
	}
	if len(counts) > 0 {
		m.Report.Counts = counts
	}
}

// AcknowledgeReport closes the report of m. The caller must give its entries the report's expiry.
func AcknowledgeReport(m *checkpoint.Manifest, now time.Time) {
	r := &m.Report
	extra := max(r.HoldsFor, 0)
	if r.RepeatedOutput == replayplan.Skip { // its entries must outlast the timers that repeat output
		extra = max(extra, r.Rewound)
	}
	r.Acknowledged, r.Expires = now.UnixMilli(), now.Add(reportLifetime).UnixMilli()+extra
}

// rewindReport keeps Rereads while such a replay is unfinished. The positions that the restore replaces
// are then not the furthest that the job has read.
func rewindReport(c *change) {
	rereads := func(m *checkpoint.Manifest) bool { return m.Report.Rereads && loading.HeldAt(m.Loads) != 0 }
	rewind(c)
	c.m.Report.Rereads = rereads(c.point) || rereads(c.before)
}

func countDifferences(c *change) {
	r := &c.m.Report
	countHolding(c)
	if r.HoldsFor <= 0 && (r.Time == 0 || r.Expires != 0 && r.Expires <= c.m.Time.UnixMilli()) {
		drop(c)
	}
	for _, ack := range c.acks {
		if r.Open() && slices.ContainsFunc(ack.Warnings, func(w checkpoint.Warning) bool { return w.Code == "replay-stuck" }) {
			r.Stuck = true
		}
		if len(ack.Differences) == 0 {
			continue
		}
		counts := maps.Clone(ack.Differences)
		for kind, n := range r.Counts {
			counts[kind] += n
		}
		maps.DeleteFunc(counts, func(_ string, n int64) bool { return n <= 0 })
		r.Counts = counts
	}
}

// whileBehind keeps a fact of the last restore only while work that a held call has delayed may still have
// to skip its output or to keep its first times. Earlier releases can read the other savepoints.
func whileBehind(c *change) {
	m, r := c.before, &c.before.Report
	repeats := r.HoldsCalls && (r.RepeatedOutput == replayplan.Skip || len(m.RunTimes) > 0)
	if !repeats || !r.Open() && m.Time.UnixMilli() > r.Acknowledged+r.Rewound {
		drop(c)
	}
}

// savedReport drops an empty report, so that earlier releases can read the savepoint.
func savedReport(c *change) {
	c.m.Report.Point, c.m.Report.Undo = 0, 0
	if !c.m.Report.Matters() {
		whileBehind(c)
	}
}
