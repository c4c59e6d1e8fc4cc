package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/tools/internal/bench/feed"
	"github.com/weir-run/weir/tools/internal/bench/page"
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

// Runs with large state are stored separately, because they reuse scenario names.
const (
	resultsFile      = page.LocalDir + "/results.json"
	largeResultsFile = page.LocalDir + "/large.json"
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
		Load:    fmt.Sprintf("%d records of %d bytes, %d keys", b.records, feed.ValueBytes, b.keys),
		Figures: figures,
	}
}

// write replaces the stored results of the scenarios that have run.
func (b *bench) write() error {
	resultsFile := resultsFile
	if b.large {
		resultsFile = largeResultsFile
	}
	var before []chapter
	text, err := os.ReadFile(resultsFile)
	if err == nil {
		err = json.Unmarshal(text, &before)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read earlier results: %w", err)
	}
	return page.Store(resultsFile, merge(before, b.chapters))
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
