package growth_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/weir-run/weir/tools/internal/e2e/growth"
)

// judged is what n samples of one life, each as long as step, tell of memory: 200 MB and so many percent more.
func judged(t *testing.T, n int, step time.Duration, more func(i int, hours float64) float64) growth.Finding {
	t.Helper()
	return memory.Judge(series(n, step, func(i int) int64 {
		return int64(200 << 20 * (1 + more(i, (time.Duration(i)*step).Hours())/100))
	}))
}

func TestASlopeAndItsErrorAreThoseOfLeastSquares(t *testing.T) {
	// By hand: about their means the hours have squares of 82.5, the values of 128.1, and their products make 96.5.
	// So the slope is 96.5 / 82.5, and its error the root of (128.1 - 96.5² / 82.5) / 8 / 82.5. The first two are warming up.
	more := []float64{0, 0, 0, 2, 1, 5, 3, 7, 6, 10, 8, 11}
	squares := judged(t, len(more), time.Hour, func(i int, _ float64) float64 { return more[i] - 5.3 })
	if got, want := squares.Slope.String(), "+1.2 ± 0.2 %/h"; got != want || squares.Slope.Span != 9*time.Hour {
		t.Errorf("%s over %v, want %s", got, squares.Slope.Span, want)
	}
}

func TestASlopeIsJudgedOnlyWhereARunCanTell(t *testing.T) {
	for name, c := range map[string]struct {
		samples int
		more    func(i int, hours float64) float64
		want    growth.Verdict
	}{
		"no growth":                {360, func(int, float64) float64 { return 0 }, growth.Flat},
		"a little below the limit": {360, func(_ int, h float64) float64 { return 0.9 * h }, growth.Flat},
		"a little above it":        {360, func(_ int, h float64) float64 { return 1.1 * h }, growth.Grows},
		"it shrinks":               {360, func(_ int, h float64) float64 { return -5 * h }, growth.Flat},
		"it warms up":              {360, func(_ int, h float64) float64 { return 500 * min(h, 0.09) }, growth.Flat},
		"it has peaks":             {360, func(i int, h float64) float64 { return 900 * h * float64(i%7/6) }, growth.Flat},
		"a leak below a sawtooth":  {360, func(i int, h float64) float64 { return 15*h + float64(i%6) }, growth.Grows},
		"work that comes and goes": {360, func(i int, _ float64) float64 { return float64(i % 4 * (i / 50 % 2) * 10) }, growth.Flat},
		"slow waves":               {360, func(i int, _ float64) float64 { return float64(i / 50 % 2 * 10) }, growth.TooNoisy},
		"five minutes":             {60, func(_ int, h float64) float64 { return 15 * h }, growth.TooShort},
		"too few for a line":       {10, func(int, float64) float64 { return 0 }, growth.TooShort},
	} {
		if got := judged(t, c.samples, 5*time.Second, c.more); got.Verdict != c.want {
			t.Errorf("%s: %v is %s, want %s", name, got.Slope, got.Verdict, c.want)
		}
	}
}

func TestNoiseIsHardlyEverTakenForGrowthAndHidesNoLeak(t *testing.T) {
	const runs = 300
	for leak, want := range map[float64][2]int{1: {0, runs / 100}, 30: {runs * 95 / 100, runs}} {
		grows := 0
		for seed := range uint64(runs) {
			random, noise := rand.New(rand.NewPCG(seed, 0)), 0.0
			found := judged(t, 360, 5*time.Second, func(_ int, h float64) float64 {
				noise = 0.8*noise + random.NormFloat64() // each sample is much like the one before
				return leak*h + noise
			})
			if found.Verdict == growth.Grows {
				grows++
			}
		}
		if grows < want[0] || grows > want[1] {
			t.Errorf("%v %% an hour: %d of %d runs grow, want %d to %d", leak, grows, runs, want[0], want[1])
		}
	}
}

func TestOneFileMoreIsNoTrend(t *testing.T) {
	samples := series(360, 5*time.Second, func(i int) int64 { return 29 + int64(i/216) })
	if got := (growth.Figure{Unit: 1, Floor: 64}).Judge(samples); got.Verdict == growth.Grows {
		t.Errorf("got %+v", got)
	}
}
