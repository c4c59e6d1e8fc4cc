// Package growth judges whether a server that does the same work for a long time takes more and more for it.
//
// It hides the rules: a slope that is above its limit beyond doubt, and for runs that cannot tell, a ratio. Its invariant: both are
// of levels of stretches of the same run, so that one sample proves nothing and a slow machine changes nothing. It takes no
// samples, and knows nothing of where they come from.
package growth

import (
	"fmt"
	"slices"
	"time"
)

// maxRatio is what the level of the last fifth may be of that of the second: levels of steady work differ by less, whatever
// the phase of a collection or a fold, and what leaks in an hour at all is beyond it in a few. The first fifth is warming up.
const maxRatio = 1.2

// least is how many samples can be judged: one in each fifth.
const least = 5

// Sample is the value of a figure during steady work.
type Sample struct {
	At    time.Duration // since the run began
	Value int64
}

// Figure describes a series of samples.
type Figure struct {
	Name string
	Unit int64 // divides the values in a Finding
	// Floor is the lowest level that growth is compared with. Without it, the work in progress or a
	// bounded history that is still filling would count as a leak in a small figure.
	Floor int64
	// Limit, if set, decides instead of the slope. It is for a figure that rises to a known bound
	// over more time than a run has.
	Limit int64
}

// Finding is the judgement of one figure.
type Finding struct {
	Figure  string
	Samples int
	Early   float64 // level of the second fifth, in the figure's unit
	Late    float64 // level of the last fifth
	Slope   Slope   // after the first fifth
	Verdict Verdict
}

// Judge decides whether the samples, which are in order of time, show growth.
func (f Figure) Judge(samples []Sample) Finding {
	n := len(samples)
	if n < least {
		return Finding{Figure: f.Name, Samples: n, Verdict: TooShort}
	}
	early, late := level(samples[n/5:2*n/5]), level(samples[4*n/5:])
	found := Finding{Figure: f.Name, Samples: n, Early: early / float64(f.Unit), Late: late / float64(f.Unit), Slope: fit(samples[n/5:], f.Floor)}
	found.Verdict = found.Slope.verdict()
	if found.Verdict != TooShort && late > maxRatio*max(early, float64(f.Floor)) {
		found.Verdict = Grows
	}
	switch {
	case f.Limit == 0:
	case late > float64(f.Limit):
		found.Verdict = Grows
	default:
		found.Verdict = BelowLimit
	}
	return found
}

// level is the value that a tenth of the samples stay below. What leaks raises it as it does all values; garbage, calls under way, deltas
// ahead of a fold and neighbours on the disk come and go above it.
func level(samples []Sample) float64 {
	values := make([]int64, len(samples))
	for i := range samples {
		values[i] = samples[i].Value
	}
	slices.Sort(values)
	return float64(values[max(len(values)/10, min(2, len(values)/2))]) // of a few, not the lowest two
}

// Table formats findings as Markdown.
func Table(findings []Finding) string {
	text := "| Series | Samples | Minutes fitted | Second fifth | Last fifth | Slope and standard error | Verdict |\n|---|--:|--:|--:|--:|--:|---|\n"
	for _, f := range findings {
		text += fmt.Sprintf("| %s | %d | %.0f | %.1f | %.1f | %v | %s |\n", f.Figure, f.Samples, f.Slope.Span.Minutes(), f.Early, f.Late, f.Slope, f.Verdict)
	}
	return text
}
