package jobmanager

import (
	"context"
	"strconv"

	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// CheckpointDetail is one manifest with what it names.
type CheckpointDetail struct {
	CheckpointView
	KeyGroups   int            `json:"keyGroups"`
	Parallelism int            `json:"parallelism"`
	Positions   []PositionView `json:"positions" doc:"Next offset to read in each partition."`
	Contents    []FileView     `json:"contents"`
	Outboxes    []OutboxView   `json:"outboxes" doc:"Outboxes not known to be published when the checkpoint was written."`
}

// PositionView is where an ingress resumes in a partition.
type PositionView struct {
	Ingress   string `json:"ingress"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset" doc:"Offset of the next record to read."`
}

// FileView is a file that a manifest names or holds.
type FileView struct {
	Name   string `json:"name"`
	Kind   string `json:"kind" enum:"base,delta,tasks,messages"`
	Bytes  int64  `json:"bytes"`
	Inline bool   `json:"inline" doc:"True if the file is stored inside the manifest."`
	Epoch  uint64 `json:"epoch" doc:"Epoch that wrote the file."`
}

// OutboxView is output of an epoch that is committed.
type OutboxView struct {
	Lane  string `json:"lane"`
	Epoch uint64 `json:"epoch"`
}

// Checkpoint describes one manifest that is kept.
func (m *Manager) Checkpoint(ctx context.Context, name string, number uint64) (CheckpointDetail, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return CheckpointDetail{}, err
	}
	log, c, err := snapshots.Retained(ctx, h, number)
	if err != nil {
		return CheckpointDetail{}, err
	}
	detail := CheckpointDetail{
		CheckpointView: api.NewCheckpointView(c), KeyGroups: c.KeyGroups, Parallelism: c.Parallelism,
		Positions: []PositionView{}, Contents: []FileView{}, Outboxes: []OutboxView{},
	}
	detail.Alignment = h.Metrics.Alignment(number)
	seen := map[string]bool{}
	for _, part := range []struct {
		kind string
		refs []checkpoint.FileRef
	}{{"base", c.Bases}, {"delta", c.Deltas}, {"tasks", c.Snapshots}, {"messages", c.Segments}} {
		for _, ref := range part.refs {
			if _, inline := c.Inline[ref.Name]; !seen[ref.Name] {
				detail.Contents = append(detail.Contents, FileView{Name: ref.Name, Kind: part.kind, Bytes: ref.Length, Inline: inline, Epoch: ref.Number})
			}
			seen[ref.Name] = true
		}
	}
	for i := range c.Lanes {
		for _, o := range c.Lanes[i].Outboxes {
			detail.Outboxes = append(detail.Outboxes, OutboxView{Lane: c.Lanes[i].ID, Epoch: o.Number})
		}
	}
	positions, err := offsets.Positions(ctx, m.config.Storage, c)
	for _, p := range positions {
		detail.Positions = append(detail.Positions, PositionView{Ingress: p.Ingress, Topic: p.Topic, Partition: p.ID, Offset: p.Offset})
	}
	return detail, snapshots.ExplainMissing(ctx, log, h, number, err)
}

// VerifyCheckpoint reads every section of every file that a manifest names, and compares it with its checksum.
func (m *Manager) VerifyCheckpoint(ctx context.Context, name string, number uint64) (CheckpointView, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return CheckpointView{}, err
	}
	log, c, err := snapshots.Retained(ctx, h, number)
	if err != nil {
		return CheckpointView{}, err
	}
	_, release, err := h.Pin(ctx, c)
	if err != nil {
		return CheckpointView{}, err
	}
	defer release()
	return api.NewCheckpointView(c), snapshots.ExplainMissing(ctx, log, h, number, log.Verify(ctx, c, true))
}

// DiffCheckpoints compares the state of two checkpoints that are kept.
func (m *Manager) DiffCheckpoints(ctx context.Context, name string, from, to uint64) (CheckpointDiff, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return CheckpointDiff{}, err
	}
	return m.diff(ctx, h, strconv.FormatUint(from, 10), strconv.FormatUint(to, 10), nil)
}

// Checkpoints lists the manifests that are kept, the oldest first.
func (m *Manager) Checkpoints(ctx context.Context, name string) ([]CheckpointView, error) {
	h, info, err := m.jobs.Inspect(ctx, name)
	if err != nil {
		return nil, err
	}
	kept, err := info.Log.List(ctx)
	if err != nil {
		return nil, err
	}
	views := []CheckpointView{}
	for _, number := range kept {
		c, err := info.Log.Get(ctx, number)
		if err != nil {
			continue // swept since it was listed
		}
		view := api.NewCheckpointView(c)
		view.Alignment = h.Metrics.Alignment(number)
		views = append(views, view)
	}
	return views, nil
}

// CheckpointStats returns the phases of a job's recent checkpoints. It reads no storage.
func (m Manager) CheckpointStats(_ context.Context, name string) (CheckpointStats, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return CheckpointStats{}, err
	}
	return h.Metrics.Checkpoints(), nil
}

// Moment is a retained checkpoint or a restore point.
type Moment = snapshots.Moment

// IsTime reports whether a reference to a checkpoint is meant as a time, such as "10m ago".
func IsTime(at string) bool { return snapshots.IsTime(at) }

// CheckpointAt returns the newest retained checkpoint or restore point that is not after a time.
func (m *Manager) CheckpointAt(ctx context.Context, job, time string) (Moment, error) {
	h, err := m.jobs.Find(job)
	if err != nil {
		return Moment{}, err
	}
	return snapshots.AtTime(ctx, h, time)
}
