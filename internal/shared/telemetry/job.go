package telemetry

import "go.opentelemetry.io/otel/metric"

// JobMeters is a meter that can end the series of a job. An OpenTelemetry histogram otherwise keeps
// every set of attributes for the life of the process.
type JobMeters interface {
	// JobMeter returns the meter for the histograms of a job. Their series end when every caller has
	// called release, once.
	JobMeter(job string) (meter metric.Meter, release func())
}

// ForJob returns the meter on which histograms with the attribute Job must be made. If meter does
// not implement JobMeters, that is meter itself.
func ForJob(meter metric.Meter, job string) (_ metric.Meter, release func()) {
	switch m := meter.(type) {
	case *scopedMeter:
		return ForJob(m.Meter, job)
	case JobMeters:
		return m.JobMeter(job)
	}
	return meter, func() {}
}
