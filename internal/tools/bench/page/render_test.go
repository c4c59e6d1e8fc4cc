package page_test

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/tools/bench/page"
)

func assertContains(t *testing.T, path string, wants ...string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range wants {
		if !strings.Contains(string(text), want) {
			t.Errorf("%s lacks:\n%s", path, want)
		}
	}
}

// repository creates a tree with the given result files. The others are empty.
func repository(t *testing.T, results map[string]string) string {
	t.Helper()
	root := t.TempDir()
	err := errors.Join(os.Mkdir(root+"/bench", 0o755), os.Mkdir(root+"/docs", 0o755),
		os.WriteFile(root+"/README.md", []byte(page.FiguresBegin+page.FiguresEnd), 0o644))
	for _, name := range []string{"results", "large", "peers-json", "peers", "sweep", "peers-six", "peers-extras", "peers-recovery", "peers-postgres", "peers-workflows"} {
		err = errors.Join(err, os.WriteFile(root+"/bench/"+name+".json", []byte(cmp.Or(results[name], "null")), 0o644))
	}
	if err != nil {
		t.Fatal(err)
	}
	return root
}

func TestThePageShowsTheRunsThatAreKept(t *testing.T) {
	t.Chdir("../../../..")
	t.Log("to regenerate: go run ./internal/tools/bench -render")
	results, headline, err := page.Render(".")
	if err != nil {
		t.Fatal(err)
	}
	assertContains(t, page.ResultsPage, results)
	assertContains(t, "README.md", headline)
	for line := range strings.Lines(results + headline) {
		if strings.Contains(line, page.NotMeasured) {
			t.Errorf("no stored result for %s", line)
		}
	}
}

func TestPublishAveragesRepeatsAndUsesTheNewestComparableLatency(t *testing.T) {
	const weir = `"system": "weir", "delivery": "exactly-once", "interval": "auto"`
	root := repository(t, map[string]string{
		"peers": `[
			{"date": "2026-01-01", "rows": [
				{` + weir + `, "throughput": {"recordsPerCPUSecond": 1000000}, "latency": {"p50": 9}},
				{` + weir + `, "throughput": {"recordsPerCPUSecond": 1468000}},
				{` + weir + `, "failed": "crashed"},
				{"system": "flink", "delivery": "exactly-once", "interval": "1000", "throughput": {"recordsPerCPUSecond": 400000}}]},
			{"date": "2026-01-02", "flags": "-records=0", "rows": [{` + weir + `, "latency": {"p50": 7.126}}]},
			{"date": "2026-01-03", "flags": "-tasks=8", "tasks": 8, "rows": [{` + weir + `, "latency": {"p50": 1}}]}]`,
		"results": `[{"scenario": "start", "versions": "weir abc, go", "machine": "other", "figures": [{"metric": "to ready", "value": 999.6}]}]`,
		"sweep":   `[{"name": "keys", "cost": "ns", "taken": "weir def, go", "samples": [{"label": "1 k", "cost": 5}]}]`,
	})
	if err := page.Publish(root); err != nil {
		t.Fatal(err)
	}
	assertContains(t, filepath.Join(root, "README.md"), "| 1,230,000 | 400,000 | 3.1 |")
	assertContains(t, filepath.Join(root, page.ResultsPage),
		"| weir | exactly-once | auto | 7.13 | not measured |",
		"| 1,000 ms | `start` abc (other) |",
		"| [keys](plots/sweep-keys.svg) | ns | 1 k: 5 | def |")
}

func TestAnAmbiguousMetricIsRefused(t *testing.T) {
	root := repository(t, map[string]string{
		"results": `[{"scenario": "start", "figures": [{"metric": "cold to ready"}, {"metric": "warm to ready"}]}]`,
	})
	if err := page.Publish(root); err == nil || !strings.Contains(err.Error(), "matches both") {
		t.Errorf("got %v, want an error that names both metrics", err)
	}
}

func TestJSONRowsAreComparedWithFlinkOnTheSameWorkload(t *testing.T) {
	root := repository(t, map[string]string{"peers-json": `{"flinkHeap": "2g", "rows": [
		{"name": "orders-go", "workload": "A", "system": "Go", "recordBytes": 200, "recordsPerCPUSecond": 292, "peakResidentMB": 10},
		{"workload": "A", "system": "Flink", "recordBytes": 200, "recordsPerCPUSecond": 200, "peakResidentMB": 80},
		{"name": "keys-go", "workload": "B", "system": "Go", "recordsPerCPUSecond": 146, "peakResidentMB": 30},
		{"workload": "C", "system": "Go", "recordsPerCPUSecond": 40, "peakResidentMB": 20},
		{"workload": "C", "system": "Flink", "recordsPerCPUSecond": 50, "peakResidentMB": 40}]}`})
	if err := page.Publish(root); err != nil {
		t.Fatal(err)
	}
	assertContains(t, filepath.Join(root, "README.md"),
		"--:|\n| A, 200 bytes | Go | 292 | 200 | 1.46 |\n| C, 0 bytes | Go | 40 | 50 | 0.8 |\n| Counter",
		"0.13 times Flink's", "-Xmx2g")
	assertContains(t, filepath.Join(root, page.ResultsPage),
		"| Go | 292 | 1.46 | 10 | 0.13 |", "| Go | 146 |  | 30 |  |", "| Go | 40 | 0.8 | 20 | 0.5 |",
		"(2g heap)", "takes 2 times the CPU, and peak RSS is 3 times")
}

func TestEverydayFunctionsShowTheGeometricMeanAndRange(t *testing.T) {
	root := repository(t, map[string]string{"peers-six": `{"baseline": "old", "rows": [
		{"weir": {"recordsPerCPUSecond": 800, "peakResidentMB": 30}, "flink": {"recordsPerCPUSecond": 100, "peakResidentMB": 90},
			"baseline": {"recordsPerCPUSecond": 200, "peakResidentMB": 20}},
		{"weir": {"recordsPerCPUSecond": 200}, "flink": {"recordsPerCPUSecond": 400}}]}`})
	if err := page.Publish(root); err != nil {
		t.Fatal(err)
	}
	assertContains(t, filepath.Join(root, "README.md"), "| 400 | 200 | 2 (0.5 to 8) |")
	assertContains(t, filepath.Join(root, page.ResultsPage), "| 800 | 100 | 8 | 30 | 90 | 4 | 1.5 |")
}
