package metrics

import (
	"cmp"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// phaseBounds are dense from 1 to 100 ms, and include the goals for a pause (1 ms) and an epoch (25
// ms).
var phaseBounds = []float64{.0002, .0005, .001, .0025, .005, .01, .015, .02, .025, .035, .05, .075, .1, .25, 1, 10}

const stallReason = attribute.Key("reason")

// Declared returns the definitions of the JobManager's metrics.
func Declared() []telemetry.Metric {
	job := []string{string(telemetry.Job)}
	return []telemetry.Metric{
		{Name: "weir.job.state", Kind: telemetry.Gauge, Help: "1 for the job's current state: created, running, failing, restarting, reconciling, cancelling, canceled, failed, finished, suspended or sleeping.",
			Attributes: append(job[:1:1], string(telemetry.State)), Known: "Flink's runningState and others"},
		{Name: "weir.job.stalled", Kind: telemetry.Gauge, Attributes: append(job[:1:1], string(stallReason)),
			Help: "1 while `weir jobs` shows the job as stalled, and absent otherwise. The reason is the code of its problem. Updated every 5 seconds."},
		{Name: "weir.job.numTaskManagerLosses", Kind: telemetry.Counter, Attributes: job, Help: "Attempts that failed because a TaskManager was lost. A graceful shutdown does not count."},
		{Name: "weir.job.processDeaths", Kind: telemetry.Gauge, Attributes: job, Help: "Deaths in a row of processes in which the job was running, up to 12. It is absent 10 minutes after the last restart."},
		{Name: "weir.job.attempt", Kind: telemetry.Gauge, Attributes: job, Help: "Number of the current attempt.", Known: "Flink's task_attempt_num"},
		{Name: "weir.job.numRestarts", Kind: telemetry.Counter, Attributes: job, Help: "Restarts after a failure.", Known: "Flink's numRestarts"},
		{Name: "weir.job.uptime", Kind: telemetry.Gauge, Unit: "s", Attributes: job, Help: "Time since the current attempt started running, or 0 if it is not running.", Known: "Flink's uptime, in seconds"},
		{Name: "weir.job.standby.wanted", Kind: telemetry.Gauge, Attributes: job, Help: "Standbys that a running job should have: its parallelism times its standby setting."},
		{Name: "weir.job.standby.ready", Kind: telemetry.Gauge, Attributes: job, Help: "Standbys that have their task's state and are less than 30 seconds behind."},
		{Name: "weir.job.standby.lag", Kind: telemetry.Gauge, Unit: "s", Attributes: job, Help: "Age of the oldest checkpoint that a standby has not applied."},
		{Name: "weir.job.standby.memory", Kind: telemetry.Gauge, Unit: "By", Attributes: job, Help: "Memory that the standbys use for state."},
		{Name: "weir.job.currentInputWatermark", Kind: telemetry.Gauge, Unit: "s", Attributes: append(job[:1:1], string(telemetry.Function)), Help: "Watermark of an event-time function as Unix time, or 0 if it has none yet.", Known: "Flink's currentInputWatermark, in seconds"},
		{Name: "weir.job.numLateRecords", Kind: telemetry.Counter, Attributes: job, Help: "Messages that reached an event-time function at or behind its watermark."},
		{Name: "weir.job.numLateRecordsDropped", Kind: telemetry.Counter, Attributes: append(job[:1:1], string(telemetry.Function)), Help: "Messages that are in no result because their windows had expired.", Known: "Flink's numLateRecordsDropped"},
		{Name: "weir.job.records", Kind: telemetry.Counter, Attributes: append(job[:1:1], string(telemetry.Ingress), string(telemetry.Outcome)), Help: "Committed records of an ingress in all attempts: delivered, filtered, skipped or dead-lettered."},
		{Name: "weir.job.sourceRetained", Kind: telemetry.Gauge, Unit: "By", Attributes: append(job[:1:1], string(telemetry.Ingress)), Help: "WAL that PostgreSQL keeps for an ingress, even while the job is stopped."},
		{Name: "weir.job.numOutlierTimestamps", Kind: telemetry.Counter, Attributes: job, Help: "Timestamps that the watermark ignored because they were too far ahead."},
		{Name: "weir.job.numRecordsDropped", Kind: telemetry.Counter, Attributes: job, Help: "At-most-once records given up without an acknowledgement. It excludes those lost with a TaskManager."},
		{Name: "weir.checkpoint.numberOfAlignedCheckpoints", Kind: telemetry.Counter, Attributes: job, Help: "Committed checkpoints that were aligned."},
		{Name: "weir.checkpoint.numberOfAlignmentFallbacks", Kind: telemetry.Counter, Attributes: job, Help: "Committed checkpoints whose alignment timed out."},
		{Name: "weir.checkpoint.checkpointAlignmentTime", Kind: telemetry.Gauge, Unit: "s", Attributes: job, Help: "Alignment time of the last checkpoint.", Known: "Flink's checkpointAlignmentTime, in seconds"},
		{Name: "weir.checkpoint.lastCheckpointPersistedData", Kind: telemetry.Gauge, Unit: "By", Attributes: job, Help: "Size of the in-flight messages in the last checkpoint.", Known: "Flink's lastCheckpointPersistedData"},
		{Name: "weir.checkpoint.numberOfCompletedCheckpoints", Kind: telemetry.Counter, Attributes: job, Help: "Checkpoints committed.", Known: "Flink's numberOfCompletedCheckpoints"},
		{Name: "weir.checkpoint.numberOfFailedCheckpoints", Kind: telemetry.Counter, Attributes: job, Help: "Checkpoints aborted. Their changes are included in the next checkpoint.", Known: "Flink's numberOfFailedCheckpoints"},
		{Name: "weir.checkpoint.numberOfInProgressCheckpoints", Kind: telemetry.Gauge, Attributes: job, Help: "Checkpoints in progress: 0 or 1.", Known: "Flink's numberOfInProgressCheckpoints"},
		{Name: "weir.checkpoint.lastCompletedCheckpointId", Kind: telemetry.Gauge, Attributes: job, Help: "Number of the latest manifest.", Known: "Flink's lastCompletedCheckpointId"},
		{Name: "weir.checkpoint.lastCheckpointSize", Kind: telemetry.Gauge, Unit: "By", Attributes: job, Help: "Bytes written by the last checkpoint.", Known: "Flink's lastCheckpointSize"},
		{Name: "weir.checkpoint.lastCheckpointFullSize", Kind: telemetry.Gauge, Unit: "By", Attributes: job, Help: "Total size of the files that the latest manifest references.", Known: "Flink's lastCheckpointFullSize"},
		{Name: "weir.checkpoint.lastCheckpointDuration", Kind: telemetry.Gauge, Unit: "s", Attributes: job, Help: "Time from the trigger of the last checkpoint to its commit.", Known: "Flink's lastCheckpointDuration, in seconds"},
		{Name: "weir.checkpoint.age", Kind: telemetry.Gauge, Unit: "s", Attributes: job, Help: "Time since this process last committed a checkpoint, and absent before the first. An idle job commits none."},
		{Name: "weir.checkpoint.duration", Kind: telemetry.Histogram, Unit: "s", Attributes: append(job[:1:1], string(telemetry.Phase)),
			Help:   "Checkpoint duration by phase: seal (longest task pause), write (snapshot files), manifest (the commit), total (trigger to commit), publish (commit to the end of a lane's transaction).",
			Bounds: phaseBounds},
		{Name: "weir.checkpoint.numStorageRequests", Kind: telemetry.Counter, Attributes: append(job[:1:1], string(operation)), Help: "S3 requests of all processes, including retries: write, read, list or delete."},
		{Name: "weir.checkpoint.requestBudget", Kind: telemetry.Gauge, Attributes: job, Help: "Budget in S3 requests per second, or 0 if none applies."},
		{Name: "weir.checkpoint.requestBudgetLimiting", Kind: telemetry.Gauge, Attributes: job, Help: "1 if that budget has delayed a checkpoint in the last 10 seconds."},
		{Name: "weir.checkpoint.storageUnavailable", Kind: telemetry.Gauge, Attributes: job, Help: "1 if a process cannot complete its operations on an S3 or Kafka checkpoint storage."},
		{Name: "weir.jobmanager.storageUnavailable", Kind: telemetry.Gauge, Help: "1 if the leader of a cluster fails its checks of the checkpoint storage. It always checks reads, and writes after a slow or failed commit."},
		{Name: "weir.jobmanager.numStaleMessages", Kind: telemetry.Counter, Help: "Control messages dropped because they belong to another attempt."},
	}
}

// Instruments exports the measurements of all jobs when metrics are collected. A nil pointer is
// valid, and exports nothing.
type Instruments struct {
	stale    atomic.Uint64
	meter    metric.Meter
	declared []telemetry.Metric
	counts   map[string]metric.Int64Observable
	gauges   map[string]metric.Float64Observable
}

// New registers the metrics with a meter. Neither function may block.
func New(meter metric.Meter, jobs func() []*Job, storageDown func() bool) *Instruments {
	declared := Declared()
	set := telemetry.NewSet(meter, declared)
	i := &Instruments{
		meter: meter, declared: declared, counts: map[string]metric.Int64Observable{}, gauges: map[string]metric.Float64Observable{},
	}
	for _, d := range declared {
		switch d.Kind {
		case telemetry.Counter:
			i.counts[d.Name] = set.Count(d.Name)
		case telemetry.Gauge:
			i.gauges[d.Name] = set.Gauge(d.Name)
		case telemetry.Histogram:
		}
	}
	set.Observe(func(o metric.Observer) {
		o.ObserveInt64(i.counts["weir.jobmanager.numStaleMessages"], int64(i.stale.Load()))
		o.ObserveFloat64(i.gauges["weir.jobmanager.storageUnavailable"], asNumber(storageDown()))
		for _, job := range jobs() {
			i.observe(o, job)
		}
	})
	return i
}

func (i *Instruments) observe(o metric.Observer, c *Job) {
	c.mu.Lock()
	now, l, stats, size, fullSize := time.Now(), c.standing, c.stats, c.size, c.fullSize
	stall, losses, first := c.stall, c.losses, c.first
	c.mu.Unlock()
	job := telemetry.Job.String(c.name)
	o = telemetry.From(o, c)
	if deltas, ok := o.(telemetry.Deltas); ok {
		i.observeEventTime(deltas.Baseline(), job, first.EventTime)
		i.observeTotals(deltas.Baseline(), job, first.Totals)
	}
	since := func(t time.Time) float64 {
		if t.IsZero() {
			return 0
		}
		return now.Sub(t).Seconds()
	}
	gauge := func(name string, v float64, attributes ...attribute.KeyValue) {
		o.ObserveFloat64(i.gauges[name], v, metric.WithAttributes(append(attributes, job)...))
	}
	gauge("weir.job.state", 1, telemetry.State.String(string(l.State)))
	if stall != "" {
		gauge("weir.job.stalled", 1, stallReason.String(stall))
	}
	if n := len(l.Deaths.Recent(now)); n > 0 {
		gauge("weir.job.processDeaths", float64(n))
	}
	gauge("weir.checkpoint.lastCompletedCheckpointId", float64(l.Checkpoint))
	gauge("weir.checkpoint.lastCheckpointFullSize", float64(fullSize))
	for _, r := range l.Retained {
		gauge("weir.job.sourceRetained", float64(r.Bytes), telemetry.Ingress.String(r.Ingress))
	}
	// A sleeping job omits the other gauges. It keeps its counters, because with delta temporality
	// a counter that reappears would report its total again.
	if l.State == lifecycle.Sleeping {
		o = withoutGauges{o}
	}
	gauge("weir.job.attempt", float64(l.Attempt))
	standby := cmp.Or(l.Standby, &api.StandbyView{})
	gauge("weir.job.standby.wanted", float64(standby.Wanted))
	gauge("weir.job.standby.ready", float64(standby.Ready))
	gauge("weir.job.standby.lag", float64(standby.LagMillis)/1000)
	gauge("weir.job.standby.memory", float64(standby.Bytes))
	gauge("weir.job.uptime", since(l.RunningSince))
	gauge("weir.checkpoint.numberOfInProgressCheckpoints", float64(l.InProgress))
	gauge("weir.checkpoint.lastCheckpointSize", float64(size))
	gauge("weir.checkpoint.lastCheckpointDuration", l.LastDuration.Seconds())
	if !l.CommittedAt.IsZero() {
		gauge("weir.checkpoint.age", since(l.CommittedAt))
	}
	i.observeEventTime(o, job, l.EventTime)
	i.observeTotals(o, job, l.Totals)
	i.observeStorage(o, job, c)
	i.observeModes(o, c)
	for name, v := range map[string]int{
		"weir.job.numRestarts": l.Restarts, "weir.checkpoint.numberOfCompletedCheckpoints": stats.Completed,
		"weir.checkpoint.numberOfFailedCheckpoints": stats.Failed, "weir.job.numTaskManagerLosses": losses,
	} {
		o.ObserveInt64(i.counts[name], int64(v), metric.WithAttributes(job))
	}
}

// withoutGauges drops the values of gauges. All counters of this package are integers.
type withoutGauges struct{ metric.Observer }

func (withoutGauges) ObserveFloat64(metric.Float64Observable, float64, ...metric.ObserveOption) {}

// CountStale counts a dropped message of another attempt.
func (i *Instruments) CountStale() {
	if i != nil {
		i.stale.Add(1)
	}
}

func (i *Instruments) observeEventTime(o metric.Observer, job attribute.KeyValue, e *checkpoint.EventTime) {
	if e == nil {
		return
	}
	o.ObserveInt64(i.counts["weir.job.numLateRecords"], int64(e.Late), metric.WithAttributes(job))
	o.ObserveInt64(i.counts["weir.job.numOutlierTimestamps"], int64(e.Outliers), metric.WithAttributes(job))
	for function, watermark := range e.Watermarks {
		o.ObserveFloat64(i.gauges["weir.job.currentInputWatermark"], float64(max(watermark, 0))/1000, metric.WithAttributes(job, telemetry.Function.String(function)))
	}
}

func (i *Instruments) observeTotals(o metric.Observer, job attribute.KeyValue, t *checkpoint.Totals) {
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
