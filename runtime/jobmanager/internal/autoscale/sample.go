package autoscale

import (
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// Sample is one reading of the counters of all tasks.
type Sample struct {
	At      time.Time
	Attempt wire.Attempt
	Stats   wire.Stats
	Load    wire.Load // Tasks is indexed by task
}

// NewSample merges the responses to a load query. It returns nil unless they cover all tasks.
func NewSample(now time.Time, tasks int, answers []*wire.Answer) *Sample {
	s := &Sample{At: now}
	for _, a := range answers {
		if a.Stats == nil || a.Stats.Load == nil { // an older TaskManager
			return nil
		}
		s.Attempt = a.Attempt
		s.Stats.Add(a.Stats)
		s.Load.Calls += a.Stats.Load.Calls
		s.Load.Tasks = append(s.Load.Tasks, a.Stats.Load.Tasks...)
	}
	if len(s.Load.Tasks) != tasks {
		return nil
	}
	slices.SortFunc(s.Load.Tasks, func(a, b wire.TaskLoad) int { return a.Task - b.Task })
	return s
}

// Follows reports whether both samples exist and belong to the same attempt.
func (s *Sample) Follows(earlier *Sample) bool {
	return s != nil && earlier != nil && s.Attempt == earlier.Attempt
}

// IdleSince reports whether the job has had no work since an earlier sample. A job that cannot read
// its input is not idle.
func (s *Sample) IdleSince(earlier *Sample) bool {
	return s.UnusedSince(earlier) && len(s.Stats.Delays) == 0
}

// UnusedSince is IdleSince, whether or not the job can read its input.
func (s *Sample) UnusedSince(earlier *Sample) bool {
	return s.Follows(earlier) && s.Stats.In == earlier.Stats.In && s.Stats.Invocations == earlier.Stats.Invocations &&
		s.Load.Calls == 0 && s.Stats.UnsentFor == 0
}

// Since returns the window from an earlier sample of the same attempt.
func (s *Sample) Since(earlier *Sample, keyGroups int) *Window {
	seconds := s.At.Sub(earlier.At).Seconds()
	w := &Window{
		End: s.At, Tasks: len(s.Load.Tasks), Groups: make([]float64, keyGroups),
		Invocations: float64(s.Stats.Invocations-earlier.Stats.Invocations) / seconds,
		Consumed:    float64(s.Stats.In-earlier.Stats.In) / seconds,
		Lag:         float64(s.Stats.Lag), LagGrowth: float64(s.Stats.Lag-earlier.Stats.Lag) / seconds,
	}
	for task := range s.Load.Tasks {
		now, before := &s.Load.Tasks[task], &earlier.Load.Tasks[task]
		elapsed := float64(max(now.Elapsed()-before.Elapsed(), 1))
		w.Backpressure = max(w.Backpressure, float64(now.Backpressured-before.Backpressured)/elapsed)
		from, to := functions.Range(task, keyGroups, w.Tasks)
		apportion(w.Groups[from:to], float64(now.Busy-before.Busy)/elapsed, now.Groups, before.Groups)
	}
	return w
}

// apportion divides a task's busy time among its key groups by their invocations. If no call ended
// in the window, it uses those of the whole attempt, or else equal shares.
func apportion(groups []float64, busy float64, now, before []uint64) {
	if slices.Equal(now, before) {
		before = nil
	}
	total := 0.0
	for i := range min(len(groups), len(now)) {
		if groups[i] = float64(now[i]); i < len(before) {
			groups[i] = float64(now[i] - before[i])
		}
		total += groups[i]
	}
	for i := range groups {
		if total == 0 {
			groups[i] = busy / float64(len(groups))
		} else {
			groups[i] *= busy / total
		}
	}
}
