package erasures

import (
	"context"
	"errors"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// addEarlierPositions adds the input that the job had read before a restore, a deployment or new
// offsets rewound it.
func (x *erasure) addEarlierPositions(ctx context.Context, all []registry.Point) error {
	for _, p := range all {
		if p.Reason != registry.BeforeRestore && p.Reason != registry.BeforeDeployment && p.Reason != registry.BeforeEdit {
			continue
		}
		point, release, err := x.job.OpenPoint(ctx, p.Checkpoint)
		if err == nil {
			err = x.addPositions(ctx, point.Manifest)
			release()
		}
		lost := status.Is(err, "unknown-checkpoint") || errors.Is(err, checkpoint.ErrDamaged) || errors.Is(err, checkpoint.ErrNotExist)
		if err != nil && !lost { // a lost point must not prevent an erasure
			return err
		}
	}
	return nil
}

// addPositions advances the positions of the ledger's entry to those of a checkpoint.
func (x *erasure) addPositions(ctx context.Context, m *checkpoint.Manifest) error {
	read, err := offsets.AllPositions(ctx, x.Storage, m)
	if err != nil {
		return err
	}
	var merged []router.Position
	index := map[router.Position]int{}
	for _, p := range append(read, x.entry.Positions...) {
		log := router.Position{Partition: p.Partition, TopicID: p.TopicID}
		if _, known := index[log]; !known {
			index[log], merged = len(merged), append(merged, log)
		}
		furthest := &merged[index[log]]
		furthest.Offset = max(furthest.Offset, p.Offset)
	}
	x.entry.Positions = merged
	return nil
}
