package regroup

import (
	"context"
	"errors"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// source reads the old state. Unlike checkpoint.State, it does not pause between key groups,
// because the job is waiting.
type source struct {
	file     *checkpoint.Snapshot
	sections map[functions.KeyGroup][]checkpoint.Section
}

func (r *Request) newReader(kinds ...*stored.Kind) *stored.Reader {
	return stored.NewReader(&functions.Dictionary{States: r.States}, stored.Filter{Kinds: kinds})
}

func (r *Request) withState(ctx context.Context, do func(*source) error) error {
	if len(r.From.Bases) != 1 || len(r.From.Deltas) > 0 {
		return unknown("state in several files")
	}
	file, err := checkpoint.OpenSnapshot(ctx, r.Storage, r.From.Bases[0])
	if err != nil {
		return err
	}
	s := &source{file, map[functions.KeyGroup][]checkpoint.Section{}}
	for _, section := range file.Sections() {
		if section.Kind != checkpoint.KindBase || int(section.Group) >= r.From.KeyGroups {
			return errors.Join(unknown("the "+section.String()), file.Close())
		}
		s.sections[section.Group] = append(s.sections[section.Group], section)
	}
	return errors.Join(do(s), file.Close())
}

// group returns the block of a key group, including expired entries, or nil if it has none.
func (s *source) group(ctx context.Context, group functions.KeyGroup) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var blocks [][]byte
	for _, section := range s.sections[group] {
		block, err := s.file.Read(section)
		if err != nil {
			return nil, err
		}
		blocks = append(blocks, block)
	}
	if len(blocks) == 1 {
		return blocks[0], nil
	}
	return statestore.Fold(0, nil, blocks...)
}
