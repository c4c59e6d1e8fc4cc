package jobmanager

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/weir-run/weir/internal/telemetry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// recentCheckpoints is the number of timings that a job keeps, at 80 bytes each.
const recentCheckpoints = 30

// CheckpointStats describes a job's checkpoints since the JobManager started.
type CheckpointStats struct {
	Completed   int                `json:"completed"`
	Failed      int                `json:"failed"`
	Recent      []CheckpointTiming `json:"recent" doc:"The last 30 checkpoints, oldest first."`
	Slowest     *CheckpointTiming  `json:"slowest,omitempty" doc:"The slowest checkpoint. It is replaced after an hour."`
	LastFailure *CheckpointFailure `json:"lastFailure,omitempty"`
}

// CheckpointTiming holds the phases of a committed checkpoint.
type CheckpointTiming struct {
	Number         uint64    `json:"number"`
	Time           time.Time `json:"time" doc:"Time of the commit."`
	Bytes          int64     `json:"bytes" doc:"Size of the files that this checkpoint wrote."`
	SealMillis     float64   `json:"sealMillis" doc:"Longest pause of a task."`
	WriteMillis    float64   `json:"writeMillis" doc:"Longest write of a TaskManager's snapshot."`
	ManifestMillis float64   `json:"manifestMillis" doc:"Write of the manifest, which is the commit."`
	TotalMillis    float64   `json:"totalMillis" doc:"From trigger to commit, including the wait for barriers."`
	PublishMillis  float64   `json:"publishMillis,omitempty" doc:"From commit to the end of the slowest Kafka transaction so far. Absent if none has ended."`
}

// CheckpointFailure describes an aborted checkpoint.
type CheckpointFailure struct {
	Time   time.Time `json:"time"`
	Reason string    `json:"reason"`
}

// CheckpointStats returns the phases of a job's recent checkpoints. It reads no storage.
func (m Manager) CheckpointStats(_ context.Context, name string) (CheckpointStats, error) {
	h, err := m.jobs.find(name)
	if err != nil {
		return CheckpointStats{}, err
	}
	return h.metrics.checkpoints(), nil
}

// jobMetrics holds the measurements of one job. Its master writes them, and readers never wait for
// the master. It is safe for concurrent use.
type jobMetrics struct {
	name        string
	instruments *instruments

	mu             sync.Mutex // guards the fields below
	standing       standing
	stats          CheckpointStats // the values behind its pointers never change
	size, fullSize int64           // bytes that the last epoch wrote, and that its manifest references
}

// forJob returns empty measurements for a job.
func (i *instruments) forJob(name string) *jobMetrics { return &jobMetrics{name: name, instruments: i} }

// update replaces the values of the job's gauges.
func (c *jobMetrics) update(s standing) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.standing = s
}

// checkpoints returns a copy of the checkpoint statistics.
func (c *jobMetrics) checkpoints() CheckpointStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	stats := c.stats
	stats.Recent = append([]CheckpointTiming{}, stats.Recent...)
	return stats
}

func (c *jobMetrics) recordPhase(ctx context.Context, phase string, millis float64) {
	if c.instruments != nil {
		c.instruments.duration.Record(ctx, millis/1000, metric.WithAttributes(telemetry.Job.String(c.name), telemetry.Phase.String(phase)))
	}
}

func inMillis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// committed records an epoch whose manifest write began at started.
func (c *jobMetrics) committed(ctx context.Context, m *checkpoint.Manifest, e *coordinator.Epoch, started, now time.Time) {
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
	if s.Completed++; len(s.Recent) == recentCheckpoints {
		s.Recent = slices.Delete(s.Recent, 0, 1)
	}
	s.Recent = append(s.Recent, t)
	if s.Slowest == nil || t.TotalMillis > s.Slowest.TotalMillis || now.Sub(s.Slowest.Time) > time.Hour {
		slowest := t
		s.Slowest = &slowest
	}
}

// published records the time from a checkpoint's commit to the end of a lane's transaction.
func (c *jobMetrics) published(ctx context.Context, number uint64, took time.Duration) {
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

// failed records an aborted checkpoint.
func (c *jobMetrics) failed(reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.Failed++
	c.stats.LastFailure = &CheckpointFailure{Time: time.Now(), Reason: reason}
}
