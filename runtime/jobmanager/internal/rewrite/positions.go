package rewrite

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// DropPositions makes partitions start at the start position of their ingress.
func (e *Edit) DropPositions(ctx context.Context, dropped []router.Position) error {
	files, err := checkpoint.OpenSnapshots(ctx, e.Manifest.Over(e.Storage), e.Manifest.Snapshots)
	if err != nil {
		return err
	}
	next, err := e.Create(ctx, func(w *checkpoint.Writer) error {
		marked := map[string]bool{}
		for _, p := range dropped {
			if !marked[p.Ingress] {
				marked[p.Ingress] = true
				if err := w.Section(checkpoint.KindMeta, 0, 0, offsets.UnsettledSection+p.Ingress, nil); err != nil {
					return err
				}
			}
		}
		wanted := func(s *checkpoint.Section) bool { return s.Kind != checkpoint.KindDelta }
		return checkpoint.ReadSections(files, wanted, func(file *checkpoint.Snapshot, s checkpoint.Section, body []byte) error {
			body, err := withoutPositions(file, s.Kind, body, dropped)
			if err != nil {
				return err
			}
			return w.Section(s.Kind, s.Task, s.Group, s.Name, body)
		})
	})
	e.Manifest.Snapshots = []checkpoint.FileRef{next}
	return errors.Join(err, checkpoint.CloseSnapshots(files))
}

func withoutPositions(file *checkpoint.Snapshot, kind checkpoint.SectionKind, body []byte, dropped []router.Position) ([]byte, error) {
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
		return json.Marshal(slices.DeleteFunc(positions, func(p router.Position) bool {
			// The ingress may be the one from which the current version inherits the position.
			return slices.ContainsFunc(dropped, func(d router.Position) bool {
				return d.Topic == p.Topic && d.ID == p.ID && d.TopicID == p.TopicID && d.Offset == p.Offset
			})
		}))
	}
	return body, nil
}
