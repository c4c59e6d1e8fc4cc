package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/weir-run/weir/tools/internal/bench/peers/tally"
)

// binaryNames names the results of buildWithEach.
var binaryNames = []string{weirName, "baseline"}

// buildWithEach builds a guest with the measured binary, and with the baseline unless that is empty.
func (c *contest) buildWithEach(ctx context.Context, source, baseline string) (systems []*weirSystem, err error) {
	for i, binary := range []string{c.weir, baseline} {
		if binary == "" {
			continue
		}
		w := &weirSystem{dir: c.dir, baseline: i > 0}
		if w.binary, err = filepath.Abs(binary); err == nil {
			err = w.buildProject(ctx, source)
		}
		if err != nil {
			return nil, fmt.Errorf("build %s with %s: %w", source, binary, err)
		}
		systems = append(systems, w)
	}
	return systems, nil
}

// mainFiles has the source file of a new project in each language.
var mainFiles = map[string]string{"go": "main.go", "typescript": "main.ts", "rust": "src/lib.rs"}

// editionLine matches the declaration of an edition, which the SDKs of older releases lack.
var editionLine = regexp.MustCompile(`(?mi)^.*\bedition\(\d+\);?$`)

func readMain(source string) (language string, code []byte, err error) {
	for language, file := range mainFiles {
		if code, err := os.ReadFile(filepath.Join(source, file)); !errors.Is(err, os.ErrNotExist) {
			return language, code, err
		}
	}
	return "", nil, fmt.Errorf("%s has no main file; run from the root of the repository", source)
}

// buildProject builds source's main file in a new project, which has the binary's own copy of the SDK.
func (w *weirSystem) buildProject(ctx context.Context, source string) error {
	language, code, err := readMain(source)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(w.dir, "project-")
	if err != nil {
		return err
	}
	weir := func(args ...string) error {
		cmd := exec.CommandContext(ctx, w.binary, args...)
		cmd.Dir, cmd.Stderr = dir, os.Stderr
		return cmd.Run()
	}
	if err := weir("new", "guest", "--lang", language); err != nil {
		return err
	}
	project := filepath.Join(dir, "guest")
	if w.baseline { // it gets the newest edition that it has, which is that of its scaffold
		_, scaffold, err := readMain(project)
		if err != nil {
			return err
		}
		code = editionLine.ReplaceAllLiteral(code, editionLine.Find(scaffold))
	}
	if err := errors.Join(os.WriteFile(filepath.Join(project, mainFiles[language]), code, 0o644), os.Remove(filepath.Join(project, "module.yaml"))); err != nil {
		return err
	}
	w.module = filepath.Join(dir, "guest.wasm")
	return weir("build", project, "--file", w.module)
}

// runBaseline alternates two binaries on the exactly-once counter, and prints the ratios of their medians.
func (c *contest) runBaseline(ctx context.Context, kafka, baseline string, rounds int) error {
	if c.tasks < 1 || c.keys < 1 || c.keys > tally.MaxKeys {
		return fmt.Errorf("-tasks must be at least 1, and -keys 1 to %d", tally.MaxKeys)
	}
	weirs, err := c.buildWithEach(ctx, goGuests, baseline)
	if err != nil {
		return err
	}
	var entries []entry
	for round := range rounds {
		for _, i := range []int{round % 2, 1 - round%2} { // the broker gets faster, so neither is always first
			c.systems[binaryNames[i]] = weirs[i]
			entries = append(entries, entry{System: binaryNames[i], Delivery: exactlyOnce, Interval: auto, Timed: true})
		}
	}
	if err := c.count(ctx, kafka, entries); err != nil {
		return err
	}
	if c.records > 0 {
		c.printMedians("records per CPU-second", func(r row) float64 { return r.Throughput.PerCPUSecond })
	}
	if c.seconds > 0 {
		c.printMedians("p50, ms", func(r row) float64 { return r.Latency.P50 })
		c.printMedians("p99, ms", func(r row) float64 { return r.Latency.P99 })
	}
	return nil
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

func (c *contest) printMedians(title string, figure func(row) float64) {
	var medians [2]float64
	for i, name := range binaryNames {
		var all []float64
		for _, r := range c.rows {
			if r.System == name {
				all = append(all, figure(r))
			}
		}
		medians[i] = median(all)
	}
	fmt.Printf("median %s: %.1f, baseline %.1f, ratio %.2f\n", title, medians[0], medians[1], medians[0]/medians[1])
}
