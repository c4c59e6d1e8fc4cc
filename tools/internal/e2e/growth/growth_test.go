package growth_test

import (
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/tools/internal/e2e/growth"
)

var memory = growth.Figure{Name: "memory", Unit: 1 << 20, Floor: 128 << 20}

func series(n int, step time.Duration, value func(i int) int64) []growth.Sample {
	samples := make([]growth.Sample, n)
	for i := range samples {
		samples[i] = growth.Sample{At: time.Duration(i) * step, Value: value(i)}
	}
	return samples
}

func TestRatioFindsAStepThatNoSlopeShows(t *testing.T) {
	for name, c := range map[string]struct {
		before, after int64
		grows         bool
	}{
		"below 20%":       {200, 239, false},
		"above 20%":       {200, 241, true},
		"below the floor": {50, 100, false},
	} {
		got := memory.Judge(series(100, time.Minute, func(i int) int64 { return (c.before + (c.after-c.before)*int64(i/80)) << 20 }))
		if (got.Verdict == growth.Grows) != c.grows {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestWarmUpIsNotJudged(t *testing.T) {
	for _, n := range []int{0, 4, 100} {
		if got := memory.Judge(series(n, time.Second, func(i int) int64 { return int64(i) << 30 })); got.Verdict != growth.TooShort {
			t.Errorf("%d samples: got %+v", n, got)
		}
	}
}

func TestTable(t *testing.T) {
	found := memory.Judge(series(100, time.Minute, func(i int) int64 { return int64(200-i/80) << 20 }))
	if got := growth.Table([]growth.Finding{found}); !strings.Contains(got, "\n| memory | 100 | 79 | 200.0 | 199.0 | -0.") {
		t.Error(got)
	}
}

func TestALimitDecidesInsteadOfTheSlope(t *testing.T) {
	samples := series(100, time.Minute, func(i int) int64 { return int64(i) })
	for limit, want := range map[int64]growth.Verdict{0: growth.Grows, 50: growth.Grows, 100: growth.BelowLimit} {
		if got := (growth.Figure{Unit: 1, Limit: limit}).Judge(samples).Verdict; got != want {
			t.Errorf("limit %d: %s, want %s", limit, got, want)
		}
	}
}
