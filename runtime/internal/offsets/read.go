package offsets

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Positions returns the sorted ingress positions of a checkpoint.
func Positions(ctx context.Context, storage checkpoint.Storage, c *checkpoint.Manifest) ([]router.Position, error) {
	return readPositions(ctx, storage, c, func(s *checkpoint.Section) bool { return s.Kind == checkpoint.KindPositions })
}

// AllPositions also returns the positions in topics that only earlier versions read.
func AllPositions(ctx context.Context, storage checkpoint.Storage, c *checkpoint.Manifest) ([]router.Position, error) {
	return readPositions(ctx, storage, c, func(s *checkpoint.Section) bool {
		return s.Kind == checkpoint.KindPositions || isRetired(s)
	})
}

// Stored has the arguments of Carry.Restore. Retired is in the order of the checkpoint.
type Stored struct{ Live, Retired []router.Position }

// ReadStored returns the live and the retired positions of a checkpoint.
func ReadStored(ctx context.Context, storage checkpoint.Storage, c *checkpoint.Manifest) (s Stored, err error) {
	if s.Live, err = Positions(ctx, storage, c); err != nil {
		return s, err
	}
	s.Retired, err = readUnsorted(ctx, storage, c, isRetired)
	return s, err
}

func isRetired(s *checkpoint.Section) bool {
	return s.Kind == checkpoint.KindMeta && s.Name == RetiredSection
}

func readPositions(ctx context.Context, storage checkpoint.Storage, c *checkpoint.Manifest, wanted func(*checkpoint.Section) bool) ([]router.Position, error) {
	all, err := readUnsorted(ctx, storage, c, wanted)
	slices.SortFunc(all, func(a, b router.Position) int {
		return cmp.Or(cmp.Compare(a.Ingress, b.Ingress), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.ID, b.ID))
	})
	return all, err
}

func readUnsorted(ctx context.Context, storage checkpoint.Storage, c *checkpoint.Manifest, wanted func(*checkpoint.Section) bool) (all []router.Position, _ error) {
	files, err := checkpoint.OpenSnapshots(ctx, c.Over(storage), c.Snapshots)
	if err != nil {
		return nil, err
	}
	err = checkpoint.ReadSections(files, wanted, func(_ *checkpoint.Snapshot, _ checkpoint.Section, body []byte) error {
		var positions []router.Position
		err := json.Unmarshal(body, &positions)
		all = append(all, positions...)
		return err
	})
	if err := errors.Join(err, checkpoint.CloseSnapshots(files)); err != nil {
		return nil, err
	}
	return all, nil
}
