package kafka

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// abandoned is how long nothing is heard of a writer before its parts are removed: it writes one in milliseconds, and says
	// so every renewal. It is measured by who removes them: clocks of machines differ.
	abandoned = time.Hour
	renewal   = abandoned / 10
	// remembered is how long it is known of a write that it was given up: a machine that sleeps longer in the middle of one could
	// end it with parts that are gone.
	remembered = 30 * 24 * time.Hour
	// maxWaste bounds the keys that are removed at once; each takes some 100 bytes in a batch.
	maxWaste = 5000
)

// Delete removes a file, and what files before it have left; see checkpoint.Storage.
func (s *Storage) Delete(ctx context.Context, name string) error {
	return s.DeleteAll(ctx, []string{name})
}

// DeleteAll implements checkpoint.BatchDeleter.
func (s *Storage) DeleteAll(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := checkpoint.CheckName(name); err != nil {
			return err
		}
	}
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	err := s.delete(ctx, names...)
	if err == nil && len(names) > 1 { // frees their space now, because the next sweep may be far off
		err = s.delete(ctx)
	}
	if err != nil {
		return fmt.Errorf("delete %s: %w", names[0], err)
	}
	return nil
}

// Sync has nothing to do: what can be read is durable, and a deletion is a record, as durable as that of a file; see checkpoint.Storage.
func (s *Storage) Sync(ctx context.Context, _ string) error { return ctx.Err() }

func (s *Storage) delete(ctx context.Context, names ...string) error {
	var w *waste
	if err := s.refresh(ctx, func(x *index) {
		now := time.Now()
		s.heard = x.hear(s.heard, now)
		w = x.waste(now, s.heard, func(e *entry) bool { return s.readers[e.token] > 0 })
		for _, name := range names {
			if file := x.file(name); file != nil {
				gone := record{kind: deleted, name: name, token: rand.Text(), target: file.token, since: now}
				w.changes = append(w.changes, gone.pair())
			}
		}
	}); err != nil {
		return err
	}
	return s.dispose(ctx, w)
}

// sign is the last that was heard of a writer: the offset of its record, and when this process found it.
type sign struct {
	offset int64
	at     time.Time
}

// hear is what was heard of those who write in parts, by token, after what was heard before.
func (x *index) hear(before map[string]sign, now time.Time) map[string]sign {
	heard := make(map[string]sign, len(x.begun))
	for token, e := range x.begun {
		last, known := before[token]
		if !known || last.offset != e.offset {
			last = sign{offset: e.offset, at: now}
		}
		heard[token] = last
	}
	return heard
}

// dispose removes waste.
func (s *Storage) dispose(ctx context.Context, w *waste) error {
	for partition, parts := range w.parts {
		for some := range slices.Chunk(parts, maxWaste) {
			if _, err := s.topic.Append(ctx, partition, some...); err != nil {
				return err
			}
		}
	}
	for some := range slices.Chunk(w.changes, maxWaste) {
		if _, err := s.change(ctx, some...); err != nil {
			return err
		}
	}
	return nil
}

// waste is what nobody needs: parts, by partition, which are removed first, and then changes of the first partition, in their order.
type waste struct {
	now     time.Time
	parts   map[int][][2][]byte
	changes [][2][]byte
}

func newWaste(now time.Time) *waste { return &waste{now: now, parts: map[int][][2][]byte{}} }

// waste finds what can be removed but for names of which a file is open here.
func (x *index) waste(now time.Time, heard map[string]sign, isOpen func(*entry) bool) *waste {
	w := newWaste(now)
	for _, token := range slices.Sorted(maps.Keys(x.begun)) {
		w.settleWrite(x, x.begun[token], heard[token].at)
	}
	for _, name := range slices.Sorted(maps.Keys(x.litter)) {
		if entries := x.names[name]; len(w.changes) < maxWaste && !slices.ContainsFunc(entries, isOpen) {
			w.clear(entries)
		}
	}
	return w
}

// settleWrite gives up a write of which nothing is heard any more. When that is in the log, and no file came before it, none comes
// later, and the parts can go.
func (w *waste) settleWrite(x *index, e *entry, heard time.Time) {
	isThis := func(o *entry) bool { return o.kind == givenUp && o.target == e.token }
	switch {
	case x.keys[fileWord+"/"+e.token] != nil: // the file has the parts
		w.changes = append(w.changes, removal(e.key()))
	case slices.ContainsFunc(x.names[e.name], isThis):
		w.throw(e)
	case w.now.Sub(heard) > abandoned:
		mark := record{kind: givenUp, name: e.name, token: rand.Text(), target: e.token, since: w.now}
		w.changes = append(w.changes, mark.pair())
	}
}

// clear throws away all records of a name but its file: first files that never were there, then those that were, and last what is said
// of them. However much of that is done, what is left says the same.
func (w *waste) clear(entries []*entry) {
	file, over := settle(entries)
	known := map[string]bool{}
	for _, e := range entries {
		if e.isFile() {
			known[e.token] = true
		}
		if e.isFile() && e != file && !slices.Contains(over, e) {
			w.throw(e)
		}
	}
	for _, e := range over {
		w.throw(e)
	}
	for _, e := range entries {
		if !e.isFile() && (known[e.target] || w.now.Sub(e.since) > remembered) {
			w.throw(e)
		}
	}
}

func (w *waste) throw(e *entry) {
	w.changes = append(w.changes, removal(e.key()))
	for n := range max(len(e.parts), e.reserved) {
		w.parts[e.partition] = append(w.parts[e.partition], [2][]byte{partKey(e.token, n)})
	}
}
