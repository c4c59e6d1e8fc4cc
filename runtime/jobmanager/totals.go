package jobmanager

import (
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/weir-run/weir/internal/telemetry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// nextTotals adds the records of an epoch to the totals of the previous manifest.
func nextTotals(previous *checkpoint.Manifest, e *coordinator.Epoch) *checkpoint.Totals {
	next := &checkpoint.Totals{}
	add := func(t *checkpoint.Totals) {
		if t == nil { // from an earlier release
			t = &checkpoint.Totals{Incomplete: true}
		}
		next.Add(t)
	}
	if len(previous.Snapshots) > 0 {
		add(previous.Totals)
	}
	for _, ack := range e.Acks {
		add(ack.Totals)
	}
	return next
}

func (i *instruments) observeTotals(o metric.Observer, job attribute.KeyValue, t *checkpoint.Totals) {
	if t == nil {
		return
	}
	for id, in := range t.Ingresses {
		for outcome, n := range map[string]uint64{"delivered": in.Delivered, "filtered": in.Filtered, "skipped": in.Skipped, "dead-lettered": in.DeadLettered} {
			o.ObserveInt64(i.counts["weir.job.records"], int64(n), metric.WithAttributes(job, telemetry.Ingress.String(id), telemetry.Outcome.String(outcome)))
		}
	}
	for function, n := range t.Late {
		o.ObserveInt64(i.counts["weir.job.numLateRecordsDropped"], int64(n), metric.WithAttributes(job, telemetry.Function.String(function)))
	}
}
