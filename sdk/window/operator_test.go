package window

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/weir-run/weir/sdk/abi"
)

// model is the reference implementation: every window keeps its own messages.
type model struct {
	abi.Windows
	watermark int64
	open      []result
}

func (m *model) assign(t int64) (windows []result) {
	if m.Kind == abi.WindowSession {
		return []result{{Start: t, End: t + m.Size}}
	}
	for start := t - m.Size + 1; start <= t; start++ {
		if (start-m.Offset)%m.Slide == 0 {
			windows = append(windows, result{Start: start, End: start + m.Size})
		}
	}
	return windows
}

// due returns the latest time of a message that joins a window.
func (m *model) due(w result) int64 {
	if m.Kind == abi.WindowSession {
		return w.End
	}
	return w.End - 1
}

func (m *model) add(message int, t int64) (results []string) {
	accepted := false
	for _, w := range m.assign(t) {
		m.open = slices.DeleteFunc(m.open, func(o result) bool {
			merges := o.Start == w.Start || m.Kind == abi.WindowSession && o.Start <= w.End && w.Start <= o.End
			if merges {
				w = result{Start: min(w.Start, o.Start), End: max(w.End, o.End), Parts: append(w.Parts, o.Parts...)}
			}
			return merges
		})
		if m.due(w)+m.Lateness <= m.watermark {
			continue
		}
		w.Parts, accepted = append(w.Parts, message), true
		m.open = append(m.open, w)
		if w.Timing = Late; m.due(w) <= m.watermark {
			results = append(results, w.String())
		}
	}
	if !accepted {
		return []string{"late " + strconv.Itoa(message)}
	}
	return results
}

func (m *model) advance(to int64) (results []string) {
	slices.SortFunc(m.open, func(a, b result) int { return int(a.End - b.End) })
	for _, w := range m.open {
		if m.watermark < m.due(w) && m.due(w) <= to {
			results = append(results, w.String())
		}
	}
	m.open = slices.DeleteFunc(m.open, func(w result) bool { return m.due(w)+m.Lateness <= to })
	m.watermark = to
	return results
}

func TestEventTimeWindowsMatchTheModel(t *testing.T) {
	for seed := range uint64(600) {
		r := rand.New(rand.NewPCG(seed, 0))
		spec := abi.Windows{Kind: abi.WindowSession, Size: 1 + r.Int64N(12), Lateness: r.Int64N(2) * r.Int64N(20), Full: seed%3 == 0}
		if seed%2 == 0 {
			spec.Kind, spec.Slide = abi.WindowSliding, 1+r.Int64N(spec.Size)
			spec.Offset = r.Int64N(spec.Slide) - r.Int64N(spec.Slide)
		}
		a, m := newAddress(t, spec), &model{Windows: spec, watermark: -1}
		for message := range 80 {
			a.merges, a.op.NarrowPanes = seed%4 == 1, seed%5 == 0 && message%40 < 20
			at := max(m.watermark+r.Int64N(60)-30, 0)
			a.add(message, at)
			a.expect(m.add(message, at)...)
			a.op.Watermark += r.Int64N(2) * r.Int64N(20)
			a.expect(m.advance(a.op.Watermark)...)
		}
		a.op.Watermark = maxTime
		a.expect(m.advance(maxTime)...)
		a.expectEmpty()
	}
}

func TestCountWindows(t *testing.T) {
	for _, c := range [][2]int{{1, 1}, {3, 3}, {5, 2}, {6, 4}, {1200, 1200}} {
		size, slide := c[0], c[1]
		a := newAddress(t, abi.Windows{Kind: abi.WindowCount, Size: int64(size), Slide: int64(slide), Full: true})
		var all []int
		var want []string
		for n := 1; n <= 4*slide; n++ {
			a.add(n, int64(n))
			if all = append(all, n); n%slide == 0 {
				last := all[max(n-size, 0):]
				want = append(want, result{int64(last[0]), int64(n + 1), OnTime, last}.String())
			}
		}
		a.expect(want...)
		if size == slide {
			a.expectEmpty()
		}
	}
}

func TestEarlyFiring(t *testing.T) {
	for _, spec := range []abi.Windows{{Kind: abi.WindowSliding, Size: 20, Slide: 20}, {Kind: abi.WindowSession, Size: 10}} {
		spec.Early = 100
		a := newAddress(t, spec)
		a.add(1, 0)
		a.add(2, 10)
		a.op.Now = 100
		a.expect("0-20 early [1 2]")
		a.op.Now = 200
		a.expect()
		a.add(3, 5)
		a.op.Watermark = 20
		a.expect("0-20 on-time [1 2 3]")
		a.expectEmpty()
	}
}

func TestProcessingTimeIgnoresTimestamps(t *testing.T) {
	a := newAddress(t, abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 5, ProcessingTime: true})
	a.op.Now, a.op.Watermark = 104, 1000
	a.add(1, 7)
	a.expect()
	a.op.Now = 105
	a.add(2, 7)
	a.expect("95-105 on-time [1]")
	a.op.Now = 115
	a.expect("100-110 on-time [1 2]", "105-115 on-time [2]")
	a.expectEmpty()
}
