package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/tools/bench/page"
	"github.com/weir-run/weir/internal/tools/bench/plot"
)

const (
	sweepResultsFile = page.LocalDir + "/sweep.json"
	plotsDir         = page.LocalDir + "/plots"
)

const (
	// trendSlack is how much more than expected the exponent over all points may be: caches that hold less and less of a state
	// make each step a little dearer, and 0.15 is a factor of 1.4 for ten times the cause.
	trendSlack = 0.15
	// stepSlack is the same from one point to the next, where noise of a tenth makes 0.1 of a step by a factor of three.
	stepSlack = 0.3
)

// growth is how a cost grew with its cause.
type growth struct {
	Name     string   `json:"name"`
	Cause    string   `json:"cause"`
	Cost     string   `json:"cost"`
	Expected float64  `json:"expected"` // exponent: 0 is a cost that stays as it is, 1 one that doubles with its cause
	Taken    string   `json:"taken"`    // when, where and of what
	Samples  []sample `json:"samples"`
}

// sample is the cost at one size of the cause.
type sample struct {
	Label string  `json:"label"`
	Cause float64 `json:"cause"`
	Cost  float64 `json:"cost"`
	Note  string  `json:"note,omitempty"`
}

// step is the exponent from sample i-1 to sample i.
func (g growth) step(i int) float64 {
	from, to := g.Samples[i-1], g.Samples[i]
	return math.Log(to.Cost/from.Cost) / math.Log(to.Cause/from.Cause)
}

// trend is the exponent over all samples: the slope of the straight line through their logarithms that is closest to them.
func (g growth) trend() float64 {
	n := float64(len(g.Samples))
	var x, y, xx, xy float64
	for _, s := range g.Samples {
		cause, cost := math.Log(s.Cause), math.Log(s.Cost)
		x, y, xx, xy = x+cause, y+cost, xx+cause*cause, xy+cause*cost
	}
	return (n*xy - x*y) / (n*xx - x*x)
}

// faster says where the cost grows faster than its cause; nothing when it does not.
func (g growth) faster() []string {
	var found []string
	if t := g.trend(); t > g.Expected+trendSlack {
		found = append(found, fmt.Sprintf("over all points with exponent %s", exponent(t)))
	}
	for i := 1; i < len(g.Samples); i++ {
		if s := g.step(i); s > g.Expected+stepSlack {
			found = append(found, fmt.Sprintf("from %s to %s with exponent %s", g.Samples[i-1].Label, g.Samples[i].Label, exponent(s)))
		}
	}
	return found
}

func exponent(v float64) string { return strconv.FormatFloat(v, 'f', 2, 64) }

// verdict is a sentence.
func (g growth) verdict() string {
	found := g.faster()
	if len(found) == 0 {
		return fmt.Sprintf("Exponent %s over all points, expected at most %s: no faster than its cause.", exponent(g.trend()), exponent(g.Expected))
	}
	return fmt.Sprintf("**Faster than its cause**, expected exponent at most %s: %s.", exponent(g.Expected), strings.Join(found, "; "))
}

// title is a heading, and the title of the plot.
func (g growth) title() string { return g.Cost + " by " + g.Cause }

func (g growth) table() string {
	var d strings.Builder
	fmt.Fprintf(&d, "| %s | %s | exponent from the line above | |\n|---:|---:|---:|---|\n", g.Cause, g.Cost)
	for i, s := range g.Samples {
		step := ""
		if i > 0 {
			step = exponent(g.step(i))
		}
		fmt.Fprintf(&d, "| %s | %s | %s | %s |\n", s.Label, page.Figure(s.Cost), step, s.Note)
	}
	return d.String()
}

// lines tell the growth as soon as it is measured.
func (g growth) lines() string { return g.title() + "\n" + g.table() + g.verdict() + "\n\n" }

func (g growth) plot() (string, error) {
	c := plot.Chart{Title: g.title(), X: g.Cause, Y: g.Cost, Power: g.Expected}
	for _, s := range g.Samples {
		c.Points = append(c.Points, plot.Point{Label: s.Label, X: s.Cause, Y: s.Cost})
	}
	svg, err := c.SVG()
	if err != nil {
		return "", fmt.Errorf("draw: %w", err)
	}
	return svg, nil
}

// plotFile returns the path of the plot, relative to the repository root.
func (g growth) plotFile() string { return plotsDir + "/sweep-" + g.Name + ".svg" }

// taken tells what it takes to read the figures of a sweep that has just ended.
func (b *bench) taken(load string, othersShare float64) string {
	return fmt.Sprintf("%s: %s, %s; %s; %s: %s %%", time.Now().UTC().Format(time.DateOnly), b.versions(), page.Machine(), load, othersTook, page.Figure(othersShare))
}

// sweepReport is what each sweep has measured when it was last run for the documents.
type sweepReport []growth

// writeSweeps puts the figures of this run in the place of those that its sweeps had, for programs and for people.
func (b *bench) writeSweeps() error {
	var r sweepReport
	text, err := os.ReadFile(sweepResultsFile)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if ignoreMissing(err) != nil {
		return fmt.Errorf("read earlier sweeps: %w", err)
	}
	for _, g := range b.growths {
		if at := slices.IndexFunc(r, func(before growth) bool { return before.Name == g.Name }); at >= 0 {
			r[at] = g
		} else {
			r = append(r, g)
		}
	}
	if err := r.write(); err != nil {
		return fmt.Errorf("write the sweeps: %w", err)
	}
	return nil
}

func (r sweepReport) write() error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	files := map[string]string{sweepResultsFile: string(text) + "\n"}
	for _, g := range r {
		if files[g.plotFile()], err = g.plot(); err != nil {
			return err
		}
	}
	for name, text := range files {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644)); err != nil {
			return err
		}
	}
	return nil
}
