package rewrite

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// DropPositions makes partitions start at the start position of their ingress.
func (e *Edit) DropPositions(ctx context.Context, dropped []router.Position) error {
	var unsettled []string
	for _, p := range dropped {
		unsettled = append(unsettled, p.Ingress)
	}
	return e.replacePositions(ctx, nil, unsettled, func(p router.Position) bool {
		// The ingress may be the one from which the current version inherits the position.
		return slices.ContainsFunc(dropped, func(d router.Position) bool {
			return d.Topic == p.Topic && d.ID == p.ID && d.TopicID == p.TopicID && d.Offset == p.Offset
		})
	})
}

// SetPositions replaces all positions of some ingresses with theirs in positions, which must include
// those that they inherit. The start position of an ingress that has not run yet applies to the rest.
func (e *Edit) SetPositions(ctx context.Context, ingresses []string, positions []router.Position) error {
	live, err := offsets.Positions(ctx, e.Storage, e.Manifest)
	if err != nil {
		return err
	}
	unsettled := slices.DeleteFunc(slices.Clone(ingresses), func(id string) bool {
		return slices.ContainsFunc(live, func(p router.Position) bool { return p.Ingress == id })
	})
	replaced := func(p router.Position) bool { return slices.Contains(ingresses, p.Ingress) }
	added := slices.DeleteFunc(slices.Clone(positions), func(p router.Position) bool { return !replaced(p) })
	return e.replacePositions(ctx, added, unsettled, func(p router.Position) bool {
		// The positions in topics that the ingress no longer reads stay, for a rollback.
		return slices.ContainsFunc(e.Job.Ingresses, func(in functions.Ingress) bool {
			return in.ID == p.Ingress && replaced(p) && offsets.Reads(&in, p.Topic)
		})
	})
}

// MovePositions is SetPositions for ingresses that change their cluster. It also drops their positions
// in the topics that they no longer read.
func (e *Edit) MovePositions(ctx context.Context, ingresses []string, positions []router.Position) error {
	return e.replacePositions(ctx, positions, nil, func(p router.Position) bool { return slices.Contains(ingresses, p.Ingress) })
}

// replacePositions merges the snapshots into one file. unsettled names the ingresses whose start
// position applies to partitions without a position.
func (e *Edit) replacePositions(ctx context.Context, added []router.Position, unsettled []string, drop func(router.Position) bool) error {
	files, err := checkpoint.OpenSnapshots(ctx, e.Manifest.Over(e.Storage), e.Manifest.Snapshots)
	if err != nil {
		return err
	}
	next, err := e.Create(ctx, func(w *checkpoint.Writer) error {
		for _, id := range slices.Compact(slices.Sorted(slices.Values(unsettled))) {
			if err := w.Section(checkpoint.KindMeta, 0, 0, offsets.UnsettledSection+id, nil); err != nil {
				return err
			}
		}
		wanted := func(s *checkpoint.Section) bool { return s.Kind != checkpoint.KindDelta }
		err := checkpoint.ReadSections(files, wanted, func(file *checkpoint.Snapshot, s checkpoint.Section, body []byte) error {
			body, err := withoutPositions(file, s.Kind, body, drop)
			if err != nil {
				return err
			}
			return w.Section(s.Kind, s.Task, s.Group, s.Name, body)
		})
		if err != nil || len(added) == 0 {
			return err
		}
		body, err := json.Marshal(added)
		if err != nil {
			return err
		}
		return w.Section(checkpoint.KindPositions, 0, 0, "", body)
	})
	e.Manifest.Snapshots = []checkpoint.FileRef{next}
	return errors.Join(err, checkpoint.CloseSnapshots(files))
}

func withoutPositions(file *checkpoint.Snapshot, kind checkpoint.SectionKind, body []byte, drop func(router.Position) bool) ([]byte, error) {
	switch kind {
	case checkpoint.KindReferences: // their names may be relative to the old file
		segments, err := file.Segments(body)
		if err != nil {
			return nil, err
		}
		return checkpoint.EncodeSegments(segments)
	case checkpoint.KindPositions:
		var positions []router.Position
		if err := json.Unmarshal(body, &positions); err != nil {
			return nil, err
		}
		return json.Marshal(slices.DeleteFunc(positions, drop))
	}
	return body, nil
}
