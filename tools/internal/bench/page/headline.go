package page

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// noise is the factor by which the machine's speed varies. A ratio within it is "about equal".
const noise = 1.3

// headlineRow is a row of the README's table.
type headlineRow struct {
	Workload, Peer string
	ratios         []number
}

// Headline groups all ratios of Weir's throughput to a peer's by workload. Ratios that are not
// clearly above 1 get rows of their own, so that a range never hides them.
func (r *results) Headline() (rows []headlineRow) {
	add := func(workload, variant, peer string, weir, other float64) {
		if quotient(weir, other) < noise {
			workload += " (" + variant + ")"
		}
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
			add(workload, lowerFirst(row.Work), peer, row.Weir.PerCPUSecond, row.Flink.PerCPUSecond)
		}
	}
	addRun("Everyday Go functions", Flink, &r.Six)
	addRun("Everyday Go functions", Flink, r.More)
	addRun("4 tasks on two TaskManagers", Flink, r.Cluster)
	addRun("State ten times the cache", "Flink with RocksDB", r.Disk)
	for _, row := range r.JSON.Rows {
		if flink := r.JSON.FlinkFor(row); flink != nil {
			add("JSON events in "+strings.TrimPrefix(row.System, "Weir, "), strings.TrimPrefix(row.Workload, "JSON "), Flink, row.PerCPUSecond, flink.PerCPUSecond)
		}
	}
	addRun("Windows", Flink, &r.Nexmark)
	for _, row := range r.Postgres.Rows {
		add("Output to PostgreSQL, including its CPU", row.Table, Flink, row.Weir.WithDatabase, row.Flink.WithDatabase)
	}
	for _, row := range r.Workflows.Rows {
		add("Workflows of "+lowerFirst(row.Steps), fmt.Sprint("connections: ", row.Connections), "Restate", row.Weir.PerCPUSecond, row.Restate.PerCPUSecond)
	}
	return rows
}

// Verdict says whether Weir is faster, slower or about equal, with the range of the ratios.
func (r headlineRow) Verdict() string {
	low, high := slices.Min(r.ratios), slices.Max(r.ratios)
	text := fmt.Sprintf("%vx", low)
	if high > low {
		text += fmt.Sprintf(" to %vx", high)
	}
	switch {
	case low < 1/noise:
		return "**Slower: " + text + "**"
	case low < noise:
		return "About equal: " + text
	}
	return "Faster: " + text
}

// lowerFirst makes a title usable inside a sentence. It leaves acronyms alone.
func lowerFirst(title string) string {
	if len(title) < 2 || unicode.IsUpper(rune(title[1])) {
		return title
	}
	return strings.ToLower(title[:1]) + title[1:]
}
