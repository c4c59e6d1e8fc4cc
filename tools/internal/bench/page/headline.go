package page

import (
	"fmt"
	"slices"
	"strings"
)

// headlineRow is a row of the README's table.
type headlineRow struct {
	Workload, Peer string
	ratios         []number
}

// Headline returns the ratios of Weir's throughput to a peer's for the README's workloads. Each row
// covers all variants of its workload, including those in which Weir is slower.
func (r *results) Headline() (rows []headlineRow) {
	add := func(workload, peer string, weir, other float64) {
		at := slices.IndexFunc(rows, func(row headlineRow) bool { return row.Workload == workload })
		if at < 0 {
			at, rows = len(rows), append(rows, headlineRow{Workload: workload, Peer: peer})
		}
		rows[at].ratios = append(rows[at].ratios, quotient(weir, other))
	}
	addRun := func(workload, peer string, run *MixRun) {
		if run == nil {
			return
		}
		for _, row := range run.Rows {
			add(workload, peer, row.Weir.PerCPUSecond, row.Flink.PerCPUSecond)
		}
	}
	addRun("Everyday Go functions", Flink, &r.Six)
	addRun("Everyday Go functions", Flink, r.More)
	addRun("Everyday Go functions", Flink, r.State)
	for _, row := range r.JSON.Rows {
		if flink := r.JSON.FlinkFor(row); flink != nil && strings.HasSuffix(row.System, "TypeScript") {
			add("JSON events in TypeScript", Flink, row.PerCPUSecond, flink.PerCPUSecond)
		}
	}
	addRun("Windows", Flink, &r.Nexmark)
	addRun("State ten times the cache", "Flink with RocksDB", r.Disk)
	for _, row := range r.Workflows.Rows {
		if strings.HasPrefix(row.Steps, "HTTP") {
			add("Workflows of HTTP calls", "Restate", row.Weir.PerCPUSecond, row.Restate.PerCPUSecond)
		}
	}
	return rows
}

// Range returns the lowest and the highest ratio.
func (r headlineRow) Range() string {
	low, high := slices.Min(r.ratios), slices.Max(r.ratios)
	if high == low {
		return fmt.Sprintf("%vx", low)
	}
	return fmt.Sprintf("%vx to %vx", low, high)
}
