package heat

import (
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

func TestEstimatesOfPeriodicInput(t *testing.T) {
	var s Sampler
	now, exact, messages := time.Unix(1000, 0), make([]float64, 4), make([]functions.Message, 64)
	s.Read(now, 0, 4, 4)
	for n := 0; n < 640_000; n += len(messages) {
		for i := range messages {
			m := &messages[i]
			if m.Key = strconv.AppendInt(m.Key[:0], int64(n+i), 10); i%16 == 0 {
				m.Key = append(m.Key[:0], "hot"...)
			}
			exact[functions.GroupOf(functions.Hash(m.Key), 4)]++
		}
		s.Add(messages, now.UnixMilli())
	}
	h := s.Read(now.Add(period), 0, 4, 4)
	if len(h.Keys) != 1 || string(h.Keys[0].Key) != "hot" || math.Abs(float64(h.Keys[0].Count)/40_000-1) > 0.1 {
		t.Errorf("keys %v", h.Keys)
	}
	for g, want := range exact {
		if math.Abs(float64(h.Groups[g])/want-1) > 0.05 {
			t.Errorf("group %d: %d, want %v", g, h.Groups[g], want)
		}
	}
	if h = s.Read(now.Add(2*period), 0, 4, 4); len(h.Keys) != 0 {
		t.Errorf("old keys remain: %v", h.Keys)
	}
	for range 10 {
		s.Add(messages, now.Add(time.Hour).UnixMilli())
	}
	if s.until.Load() != 0 || s.current != nil {
		t.Error("sampling continues without a reader")
	}
}
