package page_test

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weir-run/weir/tools/internal/bench/page"
)

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}

// checkout enters a tree with the repository's pages, and with its published results in LocalDir.
// It returns the repository's files by path.
func checkout(t *testing.T) map[string]string {
	t.Helper()
	t.Chdir("../../../..")
	results, err := filepath.Glob(page.PublishedDir + "/*.json")
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, path := range append(results, "README.md", page.ResultsPage) {
		files[path] = read(t, path)
	}
	t.Chdir(t.TempDir())
	write(t, "README.md", files["README.md"])
	write(t, page.ResultsPage, "")
	for _, path := range results {
		write(t, path, "")
		write(t, filepath.Join(page.LocalDir, filepath.Base(path)), files[path])
	}
	return files
}

// edit replaces the last match of a pattern in a local result.
func edit(t *testing.T, name, pattern, replacement string) {
	t.Helper()
	path := filepath.Join(page.LocalDir, name)
	write(t, path, regexp.MustCompile("(?s)^(.*)"+pattern).ReplaceAllString(read(t, path), "${1}"+replacement))
}

func TestThePagesShowThePublishedResultsOfOneCommit(t *testing.T) {
	files := checkout(t)
	if err := page.Publish(page.LocalDir); err != nil {
		t.Fatal(err)
	}
	for path, text := range files {
		if read(t, path) != text {
			t.Errorf("%s is unused or out of date; remove it, or run go run ./tools/internal/bench -render", path)
		}
	}
}

func TestUnfitResultsAreNotPublished(t *testing.T) {
	const version = `"versions": "weir [^,]+`
	for name, c := range map[string]struct{ file, pattern, replacement, want string }{
		"run of another commit":           {"peers-nexmark.json", version, `"versions": "weir abc`, "more than one commit"},
		"scenario of another commit":      {"results.json", version, `"versions": "weir abc`, "more than one commit"},
		"uncommitted changes":             {"peers.json", version, `"versions": "weir abc-dirty`, "not a clean commit"},
		"dirty table with its own commit": {"peers-six.json", version, `"versions": "weir abc-dirty`, "not a clean commit"},
		"another machine":                 {"peers-postgres.json", `"machine": "`, `"machine": "1`, "more than one machine"},
		"missing metric":                  {"results.json", "memory with 50 jobs", "other", "matches 0 metrics"},
		"ambiguous metric":                {"results.json", "CPU with 1 job", "CPU with 50 jobs", "matches 2 metrics"},
		"failed peer":                     {"peers.json", `"system": "restate"`, `"system": "restate", "failed": "crashed"`, "latency of restate"},
	} {
		t.Run(name, func(t *testing.T) {
			checkout(t)
			edit(t, c.file, c.pattern, c.replacement)
			if err := page.Publish(page.LocalDir); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if read(t, page.ResultsPage)+read(t, filepath.Join(page.PublishedDir, c.file)) != "" {
				t.Error("refused results were written")
			}
		})
	}
}

func TestATableNamesAnotherFlink(t *testing.T) {
	checkout(t)
	edit(t, "peers-disk.json", `"versions": "[^"]+`, `"versions": "weir abc, Apache Flink 9.9.9`)
	if err := page.Publish(page.LocalDir); err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(read(t, page.ResultsPage), ", with Flink 9.9.9."); n != 1 {
		t.Errorf("the page names that version %d times, want once", n)
	}
}

func TestDerivedFigures(t *testing.T) {
	checkout(t)
	edit(t, "peers-six.json", `"rows".*`, `"baseline": "old", "rows": [
		{"weir": {"recordsPerCPUSecond": 800, "peakResidentMB": 30}, "flink": {"recordsPerCPUSecond": 100, "peakResidentMB": 90},
			"baseline": {"recordsPerCPUSecond": 200, "peakResidentMB": 20}},
		{"work": "Large values", "weir": {"recordsPerCPUSecond": 200}, "flink": {"recordsPerCPUSecond": 400}},
		{"weir": {"recordsPerCPUSecond": 1234000}, "flink": {"recordsPerCPUSecond": 617000}}]}`)
	edit(t, "peers-json.json", `"rows".*`, `"rows": [
		{"workload": "A", "system": "Flink", "recordsPerCPUSecond": 200},
		{"workload": "B", "system": "Go", "recordsPerCPUSecond": 146},
		{"workload": "C", "system": "Go", "recordsPerCPUSecond": 40},
		{"workload": "C", "system": "Flink", "recordsPerCPUSecond": 50}]}`)
	edit(t, "peers.json", `"rows".*"calls": \[`, `"rows": [
		{"system": "weir", "delivery": "exactly-once", "latency": {"p50": 6, "p99": 10}},
		{"system": "weir", "delivery": "exactly-once", "latency": {"p50": 8, "p99": 30}},
		{"system": "weir", "delivery": "exactly-once", "failed": "crashed"},
		{"system": "weir", "delivery": "at-least-once", "latency": {"p50": 1, "p99": 1}},
		{"system": "flink", "delivery": "exactly-once", "latency": {}}], "calls": [`)
	write(t, filepath.Join(page.LocalDir, "peers-temporal.json"), `{"versions": "weir abc", "weir": 900, "activities": 20, "localActivities": 60}`)
	for _, name := range []string{"more", "state", "zipf", "cluster", "disk"} {
		write(t, filepath.Join(page.LocalDir, "peers-"+name+".json"), `{"versions": "weir `+name+`", "machine": "M", "stateMemoryMB": 65, "rows": [
			{"weir": {"recordsPerCPUSecond": 90, "recordsPerSecond": 80}, "flink": {"recordsPerCPUSecond": 30, "recordsPerSecond": 50}}]}`)
	}
	if err := page.Publish(page.LocalDir); err != nil {
		t.Fatal(err)
	}
	pages := read(t, page.ResultsPage) + read(t, "README.md")
	for _, want := range []string{
		"| 800 | 100 | 8 | 30 | 90 | 4 | 1.5 |", "| 1,230,000 | 617,000 | 2 |", "mean of the ratios is 2.\n",
		"| Go | 146 |  |", "| Go | 40 | 0.8 |", "| Weir | 10,000 | 7 | 20 |",
		"commit state, on M.", "commit zipf, on M.",
		"commit more, on M.", "commit cluster, on M.", "commit disk, on M.", "have 65 MB", "| 90 | 30 | 3 | 80 | 50 |", "RocksDB | 3x |",
		"at commit abc ", "| Activities | 900 | 20 | 45 |", "| Local activities | 900 | 60 | 15 |",
		"| Everyday Go functions | Flink | 0.5x to 8x |",
	} {
		if !strings.Contains(pages, want) {
			t.Errorf("the pages lack %q", want)
		}
	}
}
