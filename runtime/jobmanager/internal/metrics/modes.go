package metrics

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/alignment"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
)

// countAlignment counts the outcome of a committed epoch's alignment, and describes it.
func (s *CheckpointStats) countAlignment(e *coordinator.Epoch, r alignment.Result) api.AlignmentView {
	switch r.Outcome {
	case alignment.Aligned:
		s.Aligned++
	case alignment.Fallback:
		s.Fallbacks++
	}
	view := api.AlignmentView{Mode: string(r.Outcome), Millis: inMillis(r.Took)}
	for _, ack := range e.Acks {
		view.InFlightBytes += ack.InFlight
	}
	return view
}

// Alignment returns the alignment of a recent checkpoint, and the zero value for any other.
func (c *Job) Alignment(number uint64) api.AlignmentView {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.stats.Recent {
		if t := &c.stats.Recent[i]; t.Number == number {
			return t.Alignment
		}
	}
	return api.AlignmentView{}
}

// Drop counts at-most-once records that were given up.
func (c *Job) Drop(records int) { c.dropped.Add(uint64(records)) }

// Dropped returns the total that was passed to Drop.
func (c *Job) Dropped() uint64 { return c.dropped.Load() }

func (i *Instruments) observeModes(o metric.Observer, c *Job) {
	job, stats := metric.WithAttributes(telemetry.Job.String(c.name)), c.Checkpoints()
	var last api.AlignmentView
	if n := len(stats.Recent); n > 0 {
		last = stats.Recent[n-1].Alignment
	}
	o.ObserveInt64(i.counts["weir.job.numRecordsDropped"], int64(c.Dropped()), job)
	o.ObserveInt64(i.counts["weir.checkpoint.numberOfAlignedCheckpoints"], int64(stats.Aligned), job)
	o.ObserveInt64(i.counts["weir.checkpoint.numberOfAlignmentFallbacks"], int64(stats.Fallbacks), job)
	o.ObserveFloat64(i.gauges["weir.checkpoint.checkpointAlignmentTime"], last.Millis/1000, job)
	o.ObserveFloat64(i.gauges["weir.checkpoint.lastCheckpointPersistedData"], float64(last.InFlightBytes), job)
}
