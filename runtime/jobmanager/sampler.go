package jobmanager

import "github.com/weir-run/weir/runtime/jobmanager/internal/series"

type (
	// MetricPoint is one sample of a job's metrics.
	MetricPoint = series.MetricPoint
	// Gauges are a job's measurements over one sampling step.
	Gauges = series.Gauges
)
