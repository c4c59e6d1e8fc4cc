package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/tools/internal/e2e/growth"
)

type report struct {
	options
	commit         string
	elapsed        time.Duration
	faults, totals map[string]int
	findings       []growth.Finding
}

func describeCommit(ctx context.Context) string {
	out, err := exec.CommandContext(ctx, "git", "describe", "--always", "--dirty", "--exclude=*").Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}

// write prints the report and saves it as Markdown.
func (r *report) write(failure error) error {
	outcome, faults := "It passed: no result was lost, duplicated or wrong.", 0
	if failure != nil {
		outcome = "It **failed**:\n\n    " + strings.ReplaceAll(failure.Error(), "\n", "\n    ")
	}
	for _, n := range r.faults {
		faults += n
	}
	text := fmt.Sprintf("# Soak run\n\n`make soak DURATION=%v SEED=%d` at commit %s, with the %s backend and Kafka %s, on %d cores (%s).\n",
		r.duration, r.seed, r.commit, r.state, kafkabroker.Version, runtime.NumCPU(), runtime.GOARCH)
	text += fmt.Sprintf("The run took %v and had %d faults. %s\n\n", r.elapsed.Round(time.Second), faults, outcome)
	text += countTable("Fault", r.faults) + countTable("Checked", r.totals) + growth.Table(r.findings)
	fmt.Print(text)
	if err := os.MkdirAll(filepath.Dir(r.report), 0o700); err != nil {
		return err
	}
	return os.WriteFile(r.report, []byte(text), 0o600)
}

func countTable(heading string, counts map[string]int) string {
	text := "| " + heading + " | Count |\n|---|--:|\n"
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		text += fmt.Sprintf("| %s | %d |\n", name, counts[name])
	}
	return text + "\n"
}
