package regroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// stateWriter converts the old key groups. A new group gets a base block from each old group that
// joins it, so merging needs no more memory than splitting.
type stateWriter struct {
	*conversion
	reader  *stored.Reader
	out     *checkpoint.Writer
	blocks  []*statestore.BlockWriter // for the current old group, by new group divided by the old count
	replica replica
	lists   joinedLists
	letters []checkpoint.LetterCount
}

func (c *conversion) writeState(ctx context.Context) error {
	from, to := c.From.KeyGroups, c.KeyGroups
	return c.withState(ctx, func(read source) (err error) {
		c.result.base, err = c.create(ctx, "state", func(out *checkpoint.Writer) error {
			w := &stateWriter{conversion: c, reader: c.newReader(), out: out, blocks: make([]*statestore.BlockWriter, max(to/from, 1))}
			for first := range min(from, to) {
				w.lists = joinedLists{}
				for old := first; old < from; old += to {
					block, err := read(functions.KeyGroup(old))
					if err == nil {
						err = w.convert(old, block)
					}
					if err != nil {
						return fmt.Errorf("key group %d: %w", old, err)
					}
				}
			}
			c.result.letters = deadletter.Merge(nil, w.letters)
			return nil
		})
		return err
	})
}

// convert writes the blocks that result from an old group. block is nil if that is empty.
func (w *stateWriter) convert(old int, block []byte) error {
	from, to := w.From.KeyGroups, w.KeyGroups
	first := old % to
	for i := range w.blocks {
		w.blocks[i] = statestore.NewBlockWriter(functions.KeyGroup(first+i*from), make([]byte, 0, len(block)/len(w.blocks)*9/8))
	}
	err := w.reader.Read(block, func(group stored.Group) error { return w.distribute(functions.KeyGroup(old), group) })
	if err != nil {
		return err
	}
	if old+to >= from { // no further group joins
		w.lists.addRoots(w.blocks[0], w.newKeys[first])
	}
	for i, b := range w.blocks {
		group := functions.KeyGroup(first + i*from)
		if old == first {
			w.replica.addTo(b, w.newKeys[group])
		}
		if w.blocks[i] = nil; b.Count() == 0 {
			continue
		}
		if err := w.out.Section(checkpoint.KindBase, 0, group, "", b.Bytes()); err != nil {
			return err
		}
	}
	return nil
}

// distribute applies the rule of each entry in an old group.
func (w *stateWriter) distribute(old functions.KeyGroup, group stored.Group) error {
	var listed []stored.Entry
	letters := map[string][]byte{}
	for entry := range group {
		e, rule := entry.Entry, entry.Regroup
		switch hash := functions.Hash(entry.Owner); {
		case rule == stored.ByLedger:
			letters[string(e.Key)] = e.Value
		case functions.GroupOf(hash, w.From.KeyGroups) != old:
			return unknown(fmt.Sprintf("entry %.100q of state %d", e.Key, e.State))
		case rule == stored.ByOwner:
			w.add(functions.GroupOf(hash, w.KeyGroups), &e)
		case rule == stored.Joined:
			listed = append(listed, *entry)
		case rule != stored.Replicated:
			return unknown(entry.Kind.Name)
		case old == 0:
			w.replica.keep(*entry)
		}
	}
	if err := w.lists.join(w.blocks[0], w.newKeys[int(old)%w.KeyGroups], listed); err != nil {
		return err
	}
	return w.addLetters(old, letters)
}

func (w *stateWriter) add(group functions.KeyGroup, e *statestore.Entry) {
	w.blocks[int(group)/w.From.KeyGroups].Add(e)
}

func (r *Request) newReader(kinds ...*stored.Kind) *stored.Reader {
	return stored.NewReader(&functions.Dictionary{States: r.States}, stored.Filter{Kinds: kinds})
}

// source returns the block of an old key group, including expired entries, or nil if it has none.
// Unlike checkpoint.State, it does not copy a group that has a single block.
type source func(functions.KeyGroup) ([]byte, error)

func (r *Request) withState(ctx context.Context, do func(source) error) (err error) {
	if len(r.From.Bases) != 1 || len(r.From.Deltas) > 0 {
		return unknown("state in several files")
	}
	file, err := checkpoint.OpenSnapshot(ctx, r.Storage, r.From.Bases[0])
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	sections := map[functions.KeyGroup][]checkpoint.Section{}
	for _, section := range file.Sections() {
		if section.Kind != checkpoint.KindBase || int(section.Group) >= r.From.KeyGroups {
			return unknown("the " + section.String())
		}
		sections[section.Group] = append(sections[section.Group], section)
	}
	return do(func(group functions.KeyGroup) ([]byte, error) {
		var blocks [][]byte
		for _, section := range sections[group] {
			block, err := file.Read(section)
			if err = cmp.Or(ctx.Err(), err); err != nil {
				return nil, err
			}
			blocks = append(blocks, block)
		}
		if len(blocks) == 1 {
			return blocks[0], nil
		}
		return statestore.Fold(0, nil, blocks...)
	})
}
