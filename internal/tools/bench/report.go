package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/tools/bench/feed"
	"github.com/weir-run/weir/internal/tools/bench/page"
)

// result is one figure. Target is a comparison, such as "<= 60", or empty.
type result struct {
	Metric string  `json:"metric"`
	Value  float64 `json:"value"`
	Unit   string  `json:"unit"`
	Target string  `json:"target"`
}

func (b *bench) add(metric string, value float64, unit, target string) {
	r := result{metric, value, unit, target}
	b.results = append(b.results, r)
	fmt.Printf("%-90s %14s %-12s %-12s %s\n", r.Metric, page.Figure(r.Value), r.Unit, r.Target, r.verdict())
}

// verdict compares the figure with its target, and says by which factor it is missed.
func (r result) verdict() string {
	comparison, text, ok := strings.Cut(r.Target, " ")
	target, err := strconv.ParseFloat(text, 64)
	if !ok || err != nil {
		return ""
	}
	if comparison == "<=" && r.Value <= target || comparison == ">=" && r.Value >= target {
		return "met"
	}
	return fmt.Sprintf("missed by %.2fx", max(r.Value/target, target/r.Value))
}

// Of a run with large state there are documents beside those of the usual run, whose figures are not to be mixed.
const (
	resultsFile       = "bench/results.json"
	documentFile      = "docs/benchmarks.md"
	largeResultsFile  = "bench/large.json"
	largeDocumentFile = "docs/benchmarks-large.md"
)

// chapter is what a scenario has measured when it was last run for the documents.
type chapter struct {
	Scenario string   `json:"scenario"`
	Date     string   `json:"date"`
	Versions string   `json:"versions"`
	Machine  string   `json:"machine"`
	Load     string   `json:"load"`
	Figures  []result `json:"figures"`
}

// versions are those of all that a figure depends on.
func (b *bench) versions() string {
	return fmt.Sprintf("weir %s, %s, Apache Kafka %s", b.version, runtime.Version(), b.kafkaVersion)
}

// chapter keeps what a scenario has just added.
func (b *bench) chapter(scenario string, figures []result) chapter {
	return chapter{
		Scenario: scenario, Date: time.Now().UTC().Format(time.DateOnly),
		Versions: b.versions(), Machine: page.Machine(),
		Load: fmt.Sprintf("%d records of %d bytes, %d keys; latency %d s behind a warm-up of %v, the generator lingers %v",
			b.records, feed.ValueBytes, b.keys, b.seconds, warmUp, feed.Linger),
		Figures: figures,
	}
}

// write puts the figures of this run in the place of those that its scenarios had, for programs and for people.
func (b *bench) write() error {
	resultsFile, documentFile := resultsFile, documentFile
	if b.large {
		resultsFile, documentFile = largeResultsFile, largeDocumentFile
	}
	var before []chapter
	text, err := os.ReadFile(resultsFile)
	if err == nil {
		err = json.Unmarshal(text, &before)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read earlier results: %w", err)
	}
	chapters := merge(before, b.chapters)
	if text, err = json.MarshalIndent(chapters, "", "  "); err != nil {
		return fmt.Errorf("write results: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(resultsFile), 0o755); err != nil {
		return fmt.Errorf("write results: %w", err)
	}
	if err := os.WriteFile(resultsFile, append(text, '\n'), 0o644); err != nil {
		return fmt.Errorf("write results: %w", err)
	}
	if err := os.WriteFile(documentFile, []byte(document(chapters)), 0o644); err != nil {
		return fmt.Errorf("write %s: %w", documentFile, err)
	}
	return nil
}

// merge is what scenarios have measured last, in their order; those that are there no more are left out.
func merge(before, now []chapter) (all []chapter) {
	for _, s := range scenarios {
		for _, from := range [][]chapter{now, before} {
			if at := slices.IndexFunc(from, func(c chapter) bool { return c.Scenario == s.name }); at >= 0 {
				all = append(all, from[at])
				break
			}
		}
	}
	return all
}

// othersTook names the time of the processors that this machine did not get: figures of runs in which it differs much do not
// compare, least of all the slowest hundredth.
const othersTook = "CPU taken by other machines meanwhile"

func document(chapters []chapter) string {
	var d strings.Builder
	d.WriteString("# Benchmarks\n\nWritten by `make bench` or `make bench-large`; do not edit. The output of every run from Kafka to Kafka is checked record by record: a run that loses or doubles one has no figure.\n" +
		"Broker and load run on the same machine as weir. A CPU-second counts user and system time of the weir process alone.\n" +
		"Figures of one table come from one run; those of two may be of different versions, and of hours in which other machines took more or less.\n")
	last := ""
	for _, c := range chapters {
		fmt.Fprintf(&d, "\n## %s\n\n%s: %s, %s", c.Scenario, c.Date, c.Versions, c.Machine)
		if c.Load != last {
			fmt.Fprintf(&d, "; %s", c.Load)
		}
		last = c.Load
		d.WriteString("\n\n| metric | value | unit | target | |\n|---|---:|---|---|---|\n")
		for _, r := range c.Figures {
			fmt.Fprintf(&d, "| %s | %s | %s | %s | %s |\n", r.Metric, page.Figure(r.Value), r.Unit, r.Target, r.verdict())
		}
	}
	d.WriteString("\nExactly-once latency is the time from the scheduled sending of a record to its arrival at a `read_committed` consumer, in an open\nloop: a stall counts for every record that should have been sent in it.\n")
	d.WriteString("\nWhere the time goes, and what is to be done next about each figure that is missed: [profiles](benchmark-profiles.md). How cost grows, with plots: [sweeps](benchmark-sweeps.md).\n")
	return d.String()
}
