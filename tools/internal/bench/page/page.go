// Package page generates docs/benchmarks.md and the README's figures from the results in bench/,
// and formats the numbers, machine and version that the benchmark commands report.
package page

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
)

// The part of a page between these lines is written by a run.
const (
	FiguresBegin = "<!-- figures: begin -->\n"
	FiguresEnd   = "<!-- figures: end -->\n"
)

// Splice puts figures into the page at a path, in the place of those that it has.
func Splice(path, figures string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("write figures: %w", err)
	}
	before, behind, begun := strings.Cut(string(text), FiguresBegin)
	_, after, ended := strings.Cut(behind, FiguresEnd)
	if !begun || !ended {
		return fmt.Errorf("write figures into %s: the lines that mark their place are not there", path)
	}
	if err := os.WriteFile(path, []byte(before+FiguresBegin+figures+FiguresEnd+after), 0o644); err != nil {
		return fmt.Errorf("write figures: %w", err)
	}
	return nil
}

// Figure shows three significant digits, and whole numbers from a hundred on.
func Figure(v float64) string {
	if v >= 100 {
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	return strconv.FormatFloat(v, 'g', 3, 64)
}

// Machine names the processors and the platform.
func Machine() string {
	return fmt.Sprintf("%d x %s, %s/%s", runtime.NumCPU(), processor(), runtime.GOOS, runtime.GOARCH)
}

func processor() string {
	text, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		return runtime.GOARCH
	}
	for line := range strings.Lines(string(text)) {
		if name, ok := strings.CutPrefix(line, "model name"); ok {
			return strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(name), ":"))
		}
	}
	return runtime.GOARCH
}

// unknownVersion is the version outside a git checkout.
const unknownVersion = "of unknown commit"

// Version is that of the source in this directory.
func Version() string {
	out, err := exec.Command("git", "describe", "--tags", "--always", "--dirty").Output()
	if err != nil {
		return unknownVersion
	}
	return strings.TrimSpace(string(out))
}
