package series

import (
	"math"
	"reflect"
	"testing"
	"time"
)

func at(step int) time.Time { return time.Unix(1_800_000_000, 0).Add(time.Duration(step) * Step) }

func TestALimitCostsResolutionButKeepsTotalsAndPeaks(t *testing.T) {
	if size := reflect.TypeFor[entry]().Size(); size > EntryBytes {
		t.Fatalf("an entry has %d bytes", size)
	}
	for _, limit := range []int{Steps, 100, 30, 2} {
		var s Series
		var total, peak float64
		for i := range Steps - 1 {
			s.Add(at(i), Sample{Gauges: Gauges{InRate: float32(i % 7), Lag: float32(i % 500)}}, Steps)
			total += float64(i % 7)
		}
		s.Add(at(Steps-1), Sample{}, limit)
		points := s.Points(at(Steps-1), time.Time{})
		for _, p := range points {
			total, peak = total-float64(p.InRate), max(peak, float64(p.Lag))
		}
		if cap(s.entries) > limit || len(points) != Steps || math.Abs(total) > 0.01 || peak != 499 {
			t.Errorf("limit %d: %d entries, %d points, error %v, peak %v", limit, cap(s.entries), len(points), total, peak)
		}
		for i := Steps; i < 2*Steps; i++ {
			s.Add(at(i), Sample{}, limit)
		}
		if cap(s.entries) > 4 || len(s.Points(at(2*Steps-1), time.Time{})) != Steps {
			t.Errorf("limit %d: an idle hour takes %d entries", limit, cap(s.entries))
		}
	}
}

func TestGapsAndAClockThatIsSetBack(t *testing.T) {
	var s Series
	for _, step := range []int{0, 1, 3, 4, 5, 9, 4} {
		s.Add(at(step), Sample{Watermark: 7}, Steps)
	}
	var want []MetricPoint
	for _, step := range []int{1, 3, 4} {
		want = append(want, MetricPoint{Time: at(step).UTC(), Watermark: time.UnixMilli(7).UTC()})
	}
	if got := s.Points(at(10), at(0)); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
