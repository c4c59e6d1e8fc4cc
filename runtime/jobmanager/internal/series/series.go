// Package series keeps one hour of a job's metrics in bounded memory. Equal samples share an entry,
// and a series that exceeds its limit loses resolution instead of time.
package series

import (
	"slices"
	"time"
)

const (
	// Step is the time between samples.
	Step = 5 * time.Second
	// Steps is the number of samples in a full series.
	Steps = int(time.Hour / Step)
	// EntryBytes is the memory of one entry.
	EntryBytes = 64
)

// Gauges are a job's measurements over one step.
type Gauges struct {
	InRate         float32 `json:"inRate" doc:"Records read from ingresses per second."`
	OutRate        float32 `json:"outRate" doc:"Egress records per second."`
	InvocationRate float32 `json:"invocationRate" doc:"Messages delivered to functions per second, including HTTP calls."`
	FailureRate    float32 `json:"failureRate" doc:"Failed invocations per second."`
	Lag            float32 `json:"lag" doc:"Unread input records."`
	P99Millis      float32 `json:"p99Millis" doc:"99th percentile of the time from arrival to commit, or 0 without traffic."`
	Busy           float32 `json:"busy" doc:"Highest share of any task's time spent working, from 0 to 1."`
	Backpressure   float32 `json:"backpressure" doc:"Highest share of any task's time spent under backpressure, from 0 to 1."`

	RequestRate     float32 `json:"requestRate" doc:"HTTP requests, webhooks and redrives per second."`
	CallFailureRate float32 `json:"callFailureRate" doc:"Failed requests to services per second, including those that are retried."`
}

// Sample is what a series stores for a step.
type Sample struct {
	Gauges
	Watermark int64 // Unix milliseconds; 0 if there is none
	Running   bool
}

// MetricPoint is a sample with its time.
type MetricPoint struct {
	Time    time.Time `json:"time"`
	Running bool      `json:"running" doc:"False if the job had no tasks. All measurements are then 0."`
	Gauges
	Watermark time.Time `json:"watermark,omitzero" doc:"Watermark of the ingresses, if the job uses event time and its input has not ended."`
}

// Series is the history of one job. The zero value is empty.
type Series struct{ entries []entry }

// entry covers the steps from first to last, counted from the Unix epoch.
type entry struct {
	Sample
	first, last int32
}

func stepOf(t time.Time) int32 { return int32(t.Unix() / int64(Step/time.Second)) }

// Add appends a sample, and reduces the series to at most limit entries. limit must be positive.
func (s *Series) Add(now time.Time, sample Sample, limit int) {
	step := stepOf(now)
	// Entries are in the future if the clock was set back.
	s.entries = slices.DeleteFunc(s.entries, func(e entry) bool { return e.last <= step-int32(Steps) || e.first >= step })
	next := entry{sample, step, step}
	if n := len(s.entries); n > 0 {
		last := &s.entries[n-1]
		if last.last = min(last.last, step-1); last.last == step-1 && last.Sample == sample {
			next.first, s.entries = last.first, s.entries[:n-1]
		}
	}
	for len(s.entries) >= max(limit, 2) {
		s.mergeShortest()
	}
	if limit == 1 {
		s.entries = s.entries[:0]
	}
	if n := len(s.entries) + 1; n > cap(s.entries) || cap(s.entries) > min(4*n, limit) {
		s.entries = append(make([]entry, 0, min(2*n, limit)), s.entries...)
	}
	s.entries = append(s.entries, next)
}

// mergeShortest merges the two neighbors that cover the least time. Rates keep their mean, and the
// other measurements their peak.
func (s *Series) mergeShortest() {
	e, at := s.entries, 0
	for i := range len(e) - 1 {
		if e[i+1].last-e[i].first < e[at+1].last-e[at].first {
			at = i
		}
	}
	a, b := &e[at], &e[at+1]
	m, n := float32(a.last-a.first+1), float32(b.last-b.first+1)
	mean := func(x, y float32) float32 { return (x*m + y*n) / (m + n) }
	a.Gauges = Gauges{
		InRate: mean(a.InRate, b.InRate), OutRate: mean(a.OutRate, b.OutRate),
		InvocationRate: mean(a.InvocationRate, b.InvocationRate), FailureRate: mean(a.FailureRate, b.FailureRate),
		RequestRate: mean(a.RequestRate, b.RequestRate), CallFailureRate: mean(a.CallFailureRate, b.CallFailureRate),
		Lag: max(a.Lag, b.Lag), P99Millis: max(a.P99Millis, b.P99Millis), Busy: max(a.Busy, b.Busy), Backpressure: max(a.Backpressure, b.Backpressure),
	}
	a.last, a.Watermark, a.Running = b.last, max(a.Watermark, b.Watermark), a.Running || b.Running
	s.entries = slices.Delete(e, at+1, at+2)
}

// Points returns a point for each sampled step of the last hour that is later than after.
func (s *Series) Points(now, after time.Time) []MetricPoint {
	points := []MetricPoint{}
	for _, e := range s.entries {
		p := MetricPoint{Running: e.Running, Gauges: e.Gauges}
		if e.Watermark != 0 {
			p.Watermark = time.UnixMilli(e.Watermark).UTC()
		}
		for step := max(e.first, stepOf(now)-int32(Steps)+1); step <= min(e.last, stepOf(now)); step++ {
			if p.Time = time.Unix(int64(step)*int64(Step/time.Second), 0).UTC(); p.Time.After(after) {
				points = append(points, p)
			}
		}
	}
	return points
}
