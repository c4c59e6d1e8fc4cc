package eventtime

import (
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestGeneratorIgnoresSingleOutliers(t *testing.T) {
	const day, start, now = 86_400_000, 1_600_000_000_000, 1_700_000_000_000
	for name, c := range map[string]struct {
		offsets  []int64
		newest   int64
		outliers uint64
	}{
		"out of order":            {[]int64{0, 900, 500}, 900, 0},
		"after the wall clock":    {[]int64{0, now, 10}, 10, 1},
		"ahead during a backfill": {[]int64{0, day, 10}, 10, 1},
		"first record":            {[]int64{day, 0, 10}, 10, 1},
		"confirmed gap":           {[]int64{0, 90 * day, 90*day + 1}, 90*day + 1, 0},
		"plausible last record":   {[]int64{0, day}, day, 0},
		"implausible last record": {[]int64{0, 90 * day}, 0, 0},
	} {
		g := Generator{watermark: functions.NoWatermark, delay: 1001}
		for _, offset := range c.offsets {
			g.Observe(start+offset, now)
		}
		g.caughtUp(now)
		if want := start + c.newest - 1001; g.watermark != want || g.outliers != c.outliers {
			t.Errorf("%s: watermark %d with %d outliers; want %d with %d", name, g.watermark, g.outliers, want, c.outliers)
		}
	}
}
