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
	// abandoned is how long a writer may be silent before its parts are removed. A live writer
	// sends a part in milliseconds, and repeats its announcement every renewal. Clocks differ, so
	// the removing process measures the time.
	abandoned = time.Hour
	renewal   = abandoned / 10
	// remembered is how long a givenUp record is kept. A machine that is suspended for longer
	// during a write could commit a file whose parts are gone.
	remembered = 30 * 24 * time.Hour
	// maxWaste limits the tombstones per batch. Each takes about 100 bytes.
	maxWaste = 5000
)

// Delete removes a file, and the garbage of earlier ones; see checkpoint.Storage.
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

// Sync does nothing, because visible files and deletions are already durable records.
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

// sign is a writer's last heartbeat: the offset of its record, and when this process first saw it.
type sign struct {
	offset int64
	at     time.Time
}

// hear returns the updated heartbeats of the multipart writes in progress, by token.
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

// dispose writes the records that remove w.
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

// waste is garbage to remove: first the parts, by partition, then changes to partition 0, in order.
type waste struct {
	now     time.Time
	parts   map[int][][2][]byte
	changes [][2][]byte
}

func newWaste(now time.Time) *waste { return &waste{now: now, parts: map[int][][2][]byte{}} }

// waste collects the garbage, except under names that have a file open in this process.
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

// settleWrite aborts the write of a silent writer. Once the givenUp record is in the log with no
// file record before it, the write cannot commit, and its parts can be removed.
func (w *waste) settleWrite(x *index, e *entry, heard time.Time) {
	isThis := func(o *entry) bool { return o.kind == givenUp && o.target == e.token }
	switch {
	case x.keys[fileWord+"/"+e.token] != nil: // committed, so the file owns the parts
		w.changes = append(w.changes, removal(e.key()))
	case slices.ContainsFunc(x.names[e.name], isThis):
		w.throw(e)
	case w.now.Sub(heard) > abandoned:
		mark := record{kind: givenUp, name: e.name, token: rand.Text(), target: e.token, since: w.now}
		w.changes = append(w.changes, mark.pair())
	}
}

// clear removes all records of a name except its current file: first the writes that lost, then
// deleted files, and last the records that refer to them. Stopping at any point changes no outcome.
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
