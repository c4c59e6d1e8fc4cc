package growth

import (
	"fmt"
	"math"
	"time"
)

const (
	// maxSlope is what counts as flat, in percent per hour.
	maxSlope = 1.0
	// stretches is how many levels a line is fitted to. Samples that follow one another are alike, by the phase of a collection or
	// a fold, and a fit to them would claim too small an error; levels of a minute and more hardly are, and no peak moves them.
	stretches = 10
	// doubt is how many standard errors a slope has to be away from maxSlope: Student's t with stretches-2 degrees of freedom is
	// beyond it once in a thousand.
	doubt = 4.5
	// leastScatter is what levels are taken to be off their line at least: figures are whole numbers, and one file more is no trend.
	leastScatter = 0.5
	// leastSpan is how long the samples of a slope have to last for a verdict: a younger process still warms up.
	leastSpan = 20 * time.Minute
)

// Verdict is what a run tells of a figure.
type Verdict string

// Only Grows fails a run, and only Flat shows that a figure keeps to its limit.
const (
	Grows      Verdict = "**grows**"
	Flat       Verdict = "flat"
	BelowLimit Verdict = "below its limit"
	TooNoisy   Verdict = "too noisy to tell"
	TooShort   Verdict = "too short to tell"
)

// Slope is how fast a figure grows, in percent of its mean or its floor per hour.
// The zero value is that of too few samples for a line.
type Slope struct {
	PerHour float64
	Error   float64       // the standard error of PerHour
	Span    time.Duration // from the first sample to the last
}

func (s Slope) String() string {
	if s.Span == 0 {
		return "none"
	}
	return fmt.Sprintf("%+.1f ± %.1f %%/h", s.PerHour, s.Error)
}

func (s Slope) verdict() Verdict {
	switch {
	case s.Span < leastSpan:
		return TooShort
	case s.PerHour-doubt*s.Error > maxSlope:
		return Grows
	case s.PerHour+doubt*s.Error < maxSlope:
		return Flat
	}
	return TooNoisy
}

// fit lays a line through the levels of stretches of the samples, by least squares.
func fit(samples []Sample, floor int64) Slope {
	n := len(samples)
	if n < stretches {
		return Slope{}
	}
	var hours, values [stretches]float64
	var middle, mean float64
	for i := range stretches {
		stretch := samples[i*n/stretches : (i+1)*n/stretches]
		hours[i], values[i] = stretch[len(stretch)/2].At.Hours(), level(stretch)
		middle, mean = middle+hours[i]/stretches, mean+values[i]/stretches
	}
	var spread, together, off float64
	for i := range stretches {
		spread += (hours[i] - middle) * (hours[i] - middle)
		together += (hours[i] - middle) * (values[i] - mean)
	}
	slope := together / spread
	for i := range stretches {
		residual := values[i] - mean - slope*(hours[i]-middle)
		off += residual * residual
	}
	scatter, percent := max(math.Sqrt(off/(stretches-2)), leastScatter), max(mean, float64(floor), 1)/100
	return Slope{PerHour: slope / percent, Error: scatter / math.Sqrt(spread) / percent, Span: samples[n-1].At - samples[0].At}
}
