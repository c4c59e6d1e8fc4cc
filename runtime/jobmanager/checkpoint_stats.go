package jobmanager

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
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
func (o observer) CheckpointStats(_ context.Context, name string) (CheckpointStats, error) {
	h, err := o.handle(name)
	if err != nil {
		return CheckpointStats{}, err
	}
	h.timings.mu.Lock()
	defer h.timings.mu.Unlock()
	stats := h.timings.stats
	stats.Recent = append([]CheckpointTiming{}, stats.Recent...)
	return stats, nil
}

// checkpointTimings collects CheckpointStats.
type checkpointTimings struct {
	mu    sync.Mutex // guards stats; the values behind its pointers never change
	stats CheckpointStats
}

func inMillis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// committed records an epoch whose manifest write began at started.
func (c *checkpointTimings) committed(number uint64, e *coordinator.Epoch, started, now time.Time) {
	t := CheckpointTiming{Number: number, Time: now, ManifestMillis: inMillis(now.Sub(started)), TotalMillis: inMillis(now.Sub(e.Started))}
	for _, ack := range e.Acks {
		t.SealMillis, t.WriteMillis = max(t.SealMillis, inMillis(ack.Seal)), max(t.WriteMillis, inMillis(ack.Write))
		if t.Bytes += ack.File.Length; ack.Delta.Name != ack.File.Name {
			t.Bytes += ack.Delta.Length
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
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

func (c *checkpointTimings) published(number uint64, took time.Duration) {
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

func (c *checkpointTimings) failed(reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.Failed++
	c.stats.LastFailure = &CheckpointFailure{Time: time.Now(), Reason: reason}
}
