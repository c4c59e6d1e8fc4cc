package main

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// fleetTime is how many rounds of calls BenchmarkFleet measures for each line.
const fleetTime = "50x"

// fleetLine is a line of BenchmarkFleet, as `go test -bench` writes it.
var fleetLine = regexp.MustCompile(`(?m)^BenchmarkFleet/(\S+?)_TaskManagers,_(\d+)_jobs/(\d+)_changed\S*\s.*?([0-9.e+]+) cpu-us/epoch`)

// fleetLines are those of 10 jobs, of 100 and of 1,000: one for each power of ten that may change.
const fleetLines = 2 + 3 + 4

// fleet measures what an epoch costs clusters of up to 100 TaskManagers with 1,000 jobs, all of which run in one process: it runs
// BenchmarkFleet.
func (b *bench) fleet(ctx context.Context) error {
	out, err := goBench(ctx, "^BenchmarkFleet$", fleetTime, "./runtime")
	if err != nil {
		return err
	}
	found := fleetLine.FindAllSubmatch(out, -1)
	if len(found) != fleetLines {
		return fmt.Errorf("BenchmarkFleet has %d lines, want %d: %s", len(found), fleetLines, out)
	}
	for _, line := range found {
		spent, err := strconv.ParseFloat(string(line[4]), 64)
		if err != nil {
			return fmt.Errorf("read BenchmarkFleet: %w", err)
		}
		size := fmt.Sprintf("%s TaskManagers, %s jobs, %s of them changed", line[1], line[2], line[3])
		b.add("cluster: CPU of all roles per epoch of a job, "+strings.Replace(size, "1 TaskManagers", "1 TaskManager", 1), spent, "us", "")
	}
	return nil
}
