// Package metrics records and exports the metrics and checkpoint traces of jobs. See [Job].
package metrics

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/weir-run/weir/internal/base/storagewatch"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/alignment"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/crashloop"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// recentCheckpoints is the number of timings that a job keeps, at 112 bytes each.
const recentCheckpoints = 30

// CheckpointStats describes a job's checkpoints since the JobManager started.
type CheckpointStats struct {
	Completed   int                `json:"completed"`
	Failed      int                `json:"failed"`
	Aligned     int                `json:"aligned" doc:"Completed checkpoints that were aligned."`
	Fallbacks   int                `json:"fallbacks" doc:"Completed checkpoints whose alignment timed out."`
	Recent      []CheckpointTiming `json:"recent" doc:"The last 30 checkpoints, oldest first."`
	Slowest     *CheckpointTiming  `json:"slowest,omitempty" doc:"The slowest checkpoint. It is replaced after an hour."`
	LastFailure *CheckpointFailure `json:"lastFailure,omitempty"`
	Storage     *StorageUsage      `json:"storage,omitempty" doc:"Absent unless the checkpoints are on S3."`
}

// CheckpointTiming holds the phases of a committed checkpoint.
type CheckpointTiming struct {
	Number         uint64    `json:"number"`
	Time           time.Time `json:"time" doc:"Time of the commit."`
	Bytes          int64     `json:"bytes" doc:"Size of the files that this checkpoint wrote."`
	SealMillis     float64   `json:"sealMillis" doc:"Longest pause of a task."`
	WriteMillis    float64   `json:"writeMillis" doc:"Longest write of a TaskManager's snapshot."`
	ManifestMillis float64   `json:"manifestMillis" doc:"Write of the manifest, which is the commit."`
	TotalMillis    float64   `json:"totalMillis" doc:"From trigger to commit, including the alignment and the wait for barriers."`
	PublishMillis  float64   `json:"publishMillis,omitempty" doc:"From commit to the end of the slowest output transaction so far. Absent if none has ended."`

	Alignment api.AlignmentView `json:"alignment"`
}

// CheckpointFailure describes an aborted checkpoint.
type CheckpointFailure struct {
	Time   time.Time `json:"time"`
	Reason string    `json:"reason"`
}

// Job holds the measurements of one job. Its master writes them, and readers never wait for
// the master. It is safe for concurrent use.
type Job struct {
	Storage storagewatch.Job

	name        string
	instruments *Instruments
	dropped     atomic.Uint64

	mu             sync.Mutex // guards the fields below
	standing       Gauges
	first          Gauges          // of the first checkpoint seen, whose totals another master has counted
	stats          CheckpointStats // the values behind its pointers never change
	size, fullSize int64           // bytes that the last epoch wrote, and that its manifest references
	budget         int
	limitedAt      time.Time // when the budget last delayed a checkpoint
	stall          string    // code of the problem that stalls the job, or ""
	losses         int       // attempts that lost a TaskManager
	lastLoss       uint64    // the latest of those attempts

	duration    metric.Float64Histogram // nil until it is needed, and while the job sleeps
	endDuration func()
}

// ForJob returns empty measurements for a job.
func (i *Instruments) ForJob(name string) *Job {
	return &Job{name: name, instruments: i, standing: Gauges{State: lifecycle.Created}}
}

// SetStall records the code of the problem that stalls the job, or "" if it is not stalled.
func (c *Job) SetStall(code string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stall = code
}

// LostTaskManager records that an attempt failed because it lost a TaskManager. An attempt counts once.
func (c *Job) LostTaskManager(attempt uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if attempt != c.lastLoss {
		c.lastLoss = attempt
		c.losses++
	}
}

// Update replaces the values of the job's gauges.
func (c *Job) Update(s Gauges) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.standing = s
	if c.first.Checkpoint == 0 {
		c.first = s
	}
	if s.State == lifecycle.Sleeping {
		c.endHistogram()
	}
}

// Close ends the series of the job's histogram. The other series end when the job is no longer listed.
func (c *Job) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endHistogram()
}

func (c *Job) endHistogram() {
	if c.duration != nil {
		c.endDuration()
		c.duration, c.endDuration = nil, nil
	}
}

// Checkpoints returns a copy of the checkpoint statistics.
func (c *Job) Checkpoints() CheckpointStats {
	usage := c.storageUsage()
	c.mu.Lock()
	defer c.mu.Unlock()
	stats := c.stats
	stats.Recent = append([]CheckpointTiming{}, stats.Recent...)
	stats.Storage = usage
	return stats
}

func (c *Job) recordPhase(ctx context.Context, phase string, millis float64) {
	if c.instruments == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.duration == nil {
		meter, release := telemetry.ForJob(c.instruments.meter, c.name)
		c.duration, c.endDuration = telemetry.NewSet(meter, c.instruments.declared).Histogram("weir.checkpoint.duration"), release
	}
	c.duration.Record(ctx, millis/1000, metric.WithAttributes(telemetry.Job.String(c.name), telemetry.Phase.String(phase)))
}

func inMillis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// Committed records an epoch whose manifest write began at started.
func (c *Job) Committed(ctx context.Context, m *checkpoint.Manifest, e *coordinator.Epoch, aligned alignment.Result, started, now time.Time) {
	t := CheckpointTiming{Number: m.Number, Time: now, ManifestMillis: inMillis(now.Sub(started)), TotalMillis: inMillis(now.Sub(e.Started))}
	for _, ack := range e.Acks {
		t.SealMillis, t.WriteMillis = max(t.SealMillis, inMillis(ack.Seal)), max(t.WriteMillis, inMillis(ack.Write))
		if t.Bytes += ack.File.Length; ack.Delta.Name != ack.File.Name {
			t.Bytes += ack.Delta.Length
		}
	}
	c.recordPhase(ctx, "seal", t.SealMillis)
	c.recordPhase(ctx, "write", t.WriteMillis)
	c.recordPhase(ctx, "manifest", t.ManifestMillis)
	c.recordPhase(ctx, "total", t.TotalMillis)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.instruments != nil {
		c.size, c.fullSize = t.Bytes, api.NewCheckpointView(m).Bytes
	}
	s := &c.stats
	t.Alignment = s.countAlignment(e, aligned)
	if s.Completed++; len(s.Recent) == recentCheckpoints {
		s.Recent = slices.Delete(s.Recent, 0, 1)
	}
	s.Recent = append(s.Recent, t)
	if s.Slowest == nil || t.TotalMillis > s.Slowest.TotalMillis || now.Sub(s.Slowest.Time) > time.Hour {
		slowest := t
		s.Slowest = &slowest
	}
}

// Published records the time from a checkpoint's commit to the end of a lane's transaction.
func (c *Job) Published(ctx context.Context, number uint64, took time.Duration) {
	c.recordPhase(ctx, "publish", inMillis(took))
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.stats
	if i := slices.IndexFunc(s.Recent, func(t CheckpointTiming) bool { return t.Number == number }); i >= 0 {
		if s.Recent[i].PublishMillis = inMillis(took); s.Slowest.Number == number {
			slowest := s.Recent[i]
			s.Slowest = &slowest
		}
	}
}

// Failed records an aborted checkpoint.
func (c *Job) Failed(reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.Failed++
	c.stats.LastFailure = &CheckpointFailure{Time: time.Now(), Reason: reason}
}

// Gauges holds the values that a master publishes after each turn.
type Gauges struct {
	State                     lifecycle.JobState
	Attempt, Checkpoint       uint64
	RunningSince, CommittedAt time.Time
	InProgress, Restarts      int
	Standby                   *api.StandbyView
	Retained                  []api.RetentionView
	Deaths                    crashloop.History
	LastDuration              time.Duration
	EventTime                 *checkpoint.EventTime
	Totals                    *checkpoint.Totals
}

// EpochTrace is the trace of the checkpoint in progress. It is a root span, because an epoch covers
// many messages. TaskManagers add their spans under it. The zero value is ready for use.
type EpochTrace struct{ root trace.Span }

// Begin opens the trace of an epoch, if it is one of those sampled, and returns its traceparent.
func (t *EpochTrace) Begin(ctx context.Context, tracing *telemetry.Tracing, job string, attempt uint64) (traceparent string) {
	t.End(0, "")
	if tracing == nil || !tracing.Begins() {
		return ""
	}
	t.root = tracing.Start(ctx, nil, "checkpoint", trace.WithAttributes(
		attribute.String("weir.job", job), attribute.Int64("weir.attempt", int64(attempt))))
	opened := telemetry.TraceOf(t.root)
	return string(opened.Traceparent())
}

// Manifest adds the span of a manifest write that has just ended.
func (t *EpochTrace) Manifest(ctx context.Context, tracing *telemetry.Tracing, began time.Time) {
	if t.root == nil {
		return
	}
	parent := telemetry.TraceOf(t.root)
	tracing.Start(ctx, &parent, "manifest", trace.WithTimestamp(began)).End()
}

// End closes the trace with the checkpoint's number, or the reason why it failed.
func (t *EpochTrace) End(number uint64, reason string) {
	if t.root == nil {
		return
	}
	if reason != "" {
		t.root.SetStatus(codes.Error, reason)
	}
	t.root.SetAttributes(attribute.Int64("weir.checkpoint", int64(number)))
	t.root.End()
	t.root = nil
}
