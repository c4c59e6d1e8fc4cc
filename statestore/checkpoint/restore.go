package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
)

// Restore calls load with every block of the key groups [from, to) that m names: of one group in order, its bases and
// then its deltas, and for as many groups at once as there are processors. A block is valid until load returns. The first
// error ends it.
func Restore(ctx context.Context, storage Storage, m *Manifest, from, to functions.KeyGroup,
	load func(group functions.KeyGroup, block []byte) error) error {
	return Resume(ctx, storage, m, from, to, func(functions.KeyGroup) (uint64, error) { return 0, nil }, load)
}

// Resume is Restore for who may have key groups already, at points that m continues. It asks since for the checkpoint of each, ahead of its
// blocks, and loads only deltas from that one on, of which some may hold earlier changes too. With 0 it loads all.
func Resume(ctx context.Context, storage Storage, m *Manifest, from, to functions.KeyGroup,
	since func(group functions.KeyGroup) (uint64, error), load func(group functions.KeyGroup, block []byte) error) error {
	source, err := openBlocks(ctx, m.Over(storage), m.Bases, m.Deltas)
	if err != nil {
		return fmt.Errorf("restore checkpoint %d: %w", m.Number, err)
	}
	groups, ctx := errgroup.WithContext(ctx)
	groups.SetLimit(runtime.GOMAXPROCS(0))
	var memory sync.Pool // of *[]byte: a block's, used again for the next, as a gigabyte of garbage costs more than reading it (BenchmarkRestore)
	for at := int(from); at < int(to); at++ {
		group := functions.KeyGroup(at)
		groups.Go(func() error {
			first, err := since(group)
			if err != nil {
				return err
			}
			return restoreGroup(ctx, group, source.since(group, first), &memory, load)
		})
	}
	if err := errors.Join(groups.Wait(), source.close()); err != nil {
		return fmt.Errorf("restore checkpoint %d: %w", m.Number, err)
	}
	return nil
}

// since are the blocks of a key group from the first one on that may have changes of a checkpoint, or of a later one.
func (f *blockFiles) since(group functions.KeyGroup, number uint64) []blockPlace {
	places := slices.Concat(f.bases[group], f.deltas[group])
	for len(places) > 0 && places[0].file.number < number {
		places = places[1:]
	}
	return places
}

func restoreGroup(ctx context.Context, group functions.KeyGroup, places []blockPlace, memory *sync.Pool,
	load func(functions.KeyGroup, []byte) error) error {
	block, ok := memory.Get().(*[]byte)
	if !ok {
		block = new([]byte)
	}
	defer memory.Put(block)
	for _, p := range places {
		if err := ctx.Err(); err != nil {
			return err
		}
		var err error
		if *block, err = p.file.readInto(*block, p.section); err != nil {
			return err
		}
		if err := load(group, *block); err != nil {
			return fmt.Errorf("key group %d from %s: %w", group, p.file.name, err)
		}
	}
	return nil
}
