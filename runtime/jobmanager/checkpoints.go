package jobmanager

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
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

// kept reads a retained manifest of a job.
func kept(ctx context.Context, h *master.Handle, number uint64) (*checkpoint.Log, *checkpoint.Manifest, error) {
	info, err := h.Inspect(ctx)
	if err != nil {
		return nil, nil, err
	}
	c, err := info.Log.Get(ctx, number)
	if errors.Is(err, checkpoint.ErrNotExist) {
		err = unknownCheckpoint(h.Name, number)
	}
	return info.Log, c, err
}

func unknownCheckpoint(job string, number uint64) error {
	return status.Error(status.NotFound, "unknown-checkpoint", "no such checkpoint",
		fmt.Sprintf("job %s has no checkpoint %d; see weir checkpoints list %s", job, number, job))
}

// swept replaces a read error if its cause is that the checkpoint has expired meanwhile.
func swept(ctx context.Context, log *checkpoint.Log, job string, number uint64, err error) error {
	if err == nil {
		return nil
	}
	if _, gone := log.Get(ctx, number); errors.Is(gone, checkpoint.ErrNotExist) {
		return unknownCheckpoint(job, number)
	}
	return err
}

// Checkpoint describes one manifest that is kept.
func (m *Manager) Checkpoint(ctx context.Context, name string, number uint64) (CheckpointDetail, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return CheckpointDetail{}, err
	}
	log, c, err := kept(ctx, h, number)
	if err != nil {
		return CheckpointDetail{}, err
	}
	detail := CheckpointDetail{
		CheckpointView: api.NewCheckpointView(c), KeyGroups: c.KeyGroups, Parallelism: c.Parallelism,
		Positions: []PositionView{}, Contents: []FileView{}, Outboxes: []OutboxView{},
	}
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
	positions, err := readPositions(ctx, m.config.Storage, c)
	for _, p := range positions {
		detail.Positions = append(detail.Positions, PositionView{Ingress: p.Ingress, Topic: p.Topic, Partition: p.ID, Offset: p.Offset})
	}
	return detail, swept(ctx, log, name, number, err)
}

// readPositions returns the sorted ingress positions of a checkpoint.
func readPositions(ctx context.Context, storage checkpoint.Storage, c *checkpoint.Manifest) (all []router.Position, _ error) {
	for _, ref := range c.Snapshots {
		file, err := checkpoint.OpenSnapshot(ctx, c.Over(storage), ref)
		if err != nil {
			return nil, err
		}
		for _, section := range file.Sections() {
			if section.Kind != checkpoint.KindPositions || err != nil {
				continue
			}
			var body []byte
			var positions []router.Position
			if body, err = file.Read(section); err == nil {
				err = json.Unmarshal(body, &positions)
			}
			all = append(all, positions...)
		}
		if err := errors.Join(err, file.Close()); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(all, func(a, b router.Position) int {
		return cmp.Or(cmp.Compare(a.Ingress, b.Ingress), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.ID, b.ID))
	})
	return all, nil
}

// VerifyCheckpoint reads every section of every file that a manifest names, and compares it with its checksum.
func (m *Manager) VerifyCheckpoint(ctx context.Context, name string, number uint64) (CheckpointView, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return CheckpointView{}, err
	}
	log, c, err := kept(ctx, h, number)
	if err != nil {
		return CheckpointView{}, err
	}
	_, release, err := h.Pin(ctx, c)
	if err != nil {
		return CheckpointView{}, err
	}
	defer release()
	return api.NewCheckpointView(c), swept(ctx, log, name, number, log.Verify(ctx, c, true))
}

// DiffCheckpoints compares the state of two checkpoints that are kept.
func (m *Manager) DiffCheckpoints(ctx context.Context, name string, from, to uint64) (CheckpointDiff, error) {
	h, err := m.jobs.Find(name)
	if err != nil {
		return CheckpointDiff{}, err
	}
	return m.diff(ctx, h, strconv.FormatUint(from, 10), strconv.FormatUint(to, 10), nil)
}
