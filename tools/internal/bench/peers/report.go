package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/tools/internal/bench/feed"
	"github.com/weir-run/weir/tools/internal/bench/page"
)

const resultsFile = page.LocalDir + "/peers.json"

// report is one run with all that it takes to read its figures.
type report struct {
	Flags    string `json:"flags"` // no other run has them; empty for one of everything
	Date     string `json:"date"`
	Machine  string `json:"machine"`
	Versions string `json:"versions"`
	Records  int64  `json:"records"` // of a pass of the throughput runs
	Seconds  int    `json:"seconds"` // of a pass of the latency runs, and of calls
	Keys     int64  `json:"keys"`
	Tasks    int    `json:"tasks"`
	Large    bool   `json:"large,omitempty"`
	Rows     []row  `json:"rows"`

	Calls []callRow `json:"calls,omitempty"`
}

func (c *contest) report(now time.Time) report {
	return report{
		Flags:    c.flags,
		Date:     now.UTC().Format(time.DateOnly),
		Machine:  page.Machine(),
		Versions: fmt.Sprintf("weir %s, %s, Apache Kafka %s", cmp.Or(c.versions[weirName], c.versions[weirDiskName]), runtime.Version(), cmp.Or(c.brokerIs, "not used")),
		Records:  c.records, Seconds: c.seconds, Keys: c.keys, Tasks: c.tasks, Large: c.large, Rows: c.rows, Calls: c.callRows,
	}
}

// write stores the run, replacing an earlier one with the same flags.
func (c *contest) write() error {
	runs, err := readRuns(resultsFile)
	if err != nil {
		return err
	}
	runs = slices.DeleteFunc(runs, func(r report) bool { return r.Flags == c.flags })
	runs = append(runs, c.report(time.Now()))
	slices.SortFunc(runs, func(a, b report) int { return strings.Compare(a.Flags, b.Flags) })
	return page.Store(resultsFile, runs)
}

func readRuns(path string) (runs []report, err error) {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &runs)
	}
	if err != nil && !os.IsNotExist(err) {
		return nil, fmt.Errorf("read earlier results: %w", err)
	}
	return runs, nil
}

// figures returns the detailed tables that are printed at the end of a run.
func (r report) figures() string {
	var d strings.Builder
	fmt.Fprintf(&d, "- date: %s\n- machine: %s\n- versions: %s\n", r.Date, r.Machine, r.Versions)
	fmt.Fprintf(&d, "- load: %d keys, values of %d bytes, %d partitions; %d tasks of each system\n", r.Keys, feed.ValueBytes, feed.Partitions, r.Tasks)
	if r.Records > 0 && len(r.Rows) > 0 {
		if r.Large {
			fmt.Fprintf(&d, "\nThroughput with large state, a pass of %d records behind one for each key. *x* is the mean of Weir's over the row's.\n\n", r.Records)
		} else {
			fmt.Fprintf(&d, "\nThroughput, second of two passes of %d records (of %d where a system is slow). *x* is the mean of Weir's with the same guarantee over the row's, "+
				"for a row with state on disk that of Weir with state on disk, and *x in C* that of its guest in C.\n\n", r.Records, max(1, r.Records/slowPart))
		}
		d.WriteString("| system | delivery | interval | records per CPU-second | x | x in C | records/s | x | cores | others | stolen | MB | commits | checked | lost, doubled |\n" +
			"|---|---|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|---|\n")
		for _, row := range r.Rows {
			d.WriteString(row.throughputLine(r.baseline(row.entry)))
		}
	}
	if r.Seconds > 0 && len(r.Rows) > 0 {
		fmt.Fprintf(&d, "\nLatency at %d records/s, second of two passes of %d s, in ms. *x* is the row's over the mean of Weir's.\n\n", rate, r.Seconds)
		d.WriteString("| system | delivery | interval | p50 | x | p99 | x | p99.9 | max | cores | others | checked | lost, doubled |\n" +
			"|---|---|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---|\n")
		for _, row := range r.Rows {
			d.WriteString(row.latencyLine(r.baseline(row.entry)))
		}
	}
	for _, row := range r.Rows {
		d.WriteString(failure(row.title(), row.Failed))
	}
	d.WriteString(r.callFigures())
	return d.String()
}

// baseline is what Weir's rows in the same run have in the mean, of those with an entry's guarantee and its place of state; zero where they have nothing.
type baseline struct{ perCPU, perCPUInC, perSecond, p50, p99 float64 }

func (r report) baseline(of entry) baseline {
	var b baseline
	weir := weirName
	if of.System == weirDiskName || of.System == rocksName {
		weir = weirDiskName
	}
	drained, timed := 0.0, 0.0
	for _, row := range r.Rows {
		if weir == weirName && row.System == weirCName && row.Delivery == of.Delivery && row.Throughput != nil {
			b.perCPUInC = row.Throughput.PerCPUSecond
		}
		if row.System != weir || row.Delivery != of.Delivery {
			continue
		}
		if t := row.Throughput; t != nil {
			b.perCPU, b.perSecond, drained = b.perCPU+t.PerCPUSecond, b.perSecond+t.PerSecond, drained+1
		}
		if l := row.Latency; l != nil {
			b.p50, b.p99, timed = b.p50+l.P50, b.p99+l.P99, timed+1
		}
	}
	drained, timed = max(1, drained), max(1, timed)
	return baseline{b.perCPU / drained, b.perCPUInC, b.perSecond / drained, b.p50 / timed, b.p99 / timed}
}

func (r row) throughputLine(weir baseline) string {
	t := r.Throughput
	if t == nil {
		return fmt.Sprintf("| %s | failed | | | | | | | | | | | |\n", r.name())
	}
	return fmt.Sprintf("| %s | %s | %s | %s | %s | %s | %s | %s | %s | %s | %d | %d | 0, 0 |\n", r.name(),
		page.Figure(t.PerCPUSecond), ratio(weir.perCPU, t.PerCPUSecond), ratio(weir.perCPUInC, t.PerCPUSecond), page.Figure(t.PerSecond), ratio(weir.perSecond, t.PerSecond),
		page.Figure(t.Cores), page.Figure(t.OtherCores), page.Figure(t.StolenCores), page.Figure(t.ResidentMB), t.Commits, t.Checked)
}

func (r row) latencyLine(weir baseline) string {
	l := r.Latency
	if !r.Timed {
		return ""
	}
	if l == nil {
		return fmt.Sprintf("| %s | failed | | | | | | | | | |\n", r.name())
	}
	return fmt.Sprintf("| %s | %s | %s | %s | %s | %s | %s | %s | %s | %d | 0, 0 |\n", r.name(),
		page.Figure(l.P50), ratio(l.P50, weir.p50), page.Figure(l.P99), ratio(l.P99, weir.p99),
		page.Figure(l.P999), page.Figure(l.Max), page.Figure(l.Cores), page.Figure(l.OtherCores), l.Checked)
}

// name is the first three cells of a row.
func (r row) name() string {
	interval := r.Interval
	if interval != auto {
		interval += " ms"
	}
	return strings.TrimSpace(r.System+" "+r.Version) + " | " + r.Delivery + " | " + interval
}

// title is the same in a sentence.
func (r row) title() string { return strings.ReplaceAll(r.name(), " | ", ", ") }

// line tells a run as soon as it is over.
func (r row) line() string {
	text := r.title()
	if t := r.Throughput; t != nil {
		text += fmt.Sprintf(": %s records per CPU-second, %s records/s, %s cores, %s MB, %d commits seen, %d checked, lost 0, doubled 0",
			page.Figure(t.PerCPUSecond), page.Figure(t.PerSecond), page.Figure(t.Cores), page.Figure(t.ResidentMB), t.Commits, t.Checked)
	}
	if l := r.Latency; l != nil {
		text += fmt.Sprintf(": p50 %s ms, p99 %s ms, p99.9 %s ms, %s cores, %d checked, lost 0, doubled 0",
			page.Figure(l.P50), page.Figure(l.P99), page.Figure(l.P999), page.Figure(l.Cores), l.Checked)
	}
	if r.Failed != "" {
		text += ": failed: " + oneLine(r.Failed)
	}
	return text
}

// maxFailure bounds what a row says of its failure; the log has the rest.
const maxFailure = 300

// failure is the paragraph below a table about a row without figures; nothing for the others.
func failure(title, why string) string {
	if why == "" {
		return ""
	}
	return fmt.Sprintf("\n%s: %s\n", title, oneLine(why))
}

func oneLine(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	if len(text) > maxFailure {
		text = text[:maxFailure] + " …"
	}
	return text
}

// ratio is empty where one of the two was not measured.
func ratio(a, b float64) string {
	if a == 0 || b == 0 {
		return ""
	}
	return strconv.FormatFloat(a/b, 'f', 2, 64)
}
