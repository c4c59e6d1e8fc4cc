package statequery

import (
	"context"
	"errors"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Queued calls visit with each message that waits in a task's queues. It stops after it has read about
// limit bytes, and reports whether it has read all. A message is valid only during the call.
func (c *Snapshot) Queued(ctx context.Context, limit int64, visit func(*functions.Message)) (whole bool, _ error) {
	r := queueReader{storage: c.Manifest.Over(c.Pool.storage), keyGroups: c.Manifest.KeyGroups, room: limit, visit: visit}
	for _, ref := range c.Manifest.Snapshots {
		file, err := checkpoint.OpenSnapshot(ctx, r.storage, ref)
		if err != nil {
			return false, c.explain(ctx, err)
		}
		err = errors.Join(r.readFile(ctx, file), file.Close())
		if errors.Is(err, errStop) {
			return false, nil
		}
		if err != nil {
			return false, c.explain(ctx, err)
		}
	}
	return true, nil
}

type queueReader struct {
	storage   checkpoint.Storage
	keyGroups int
	room      int64 // bytes
	visit     func(*functions.Message)
}

func (r *queueReader) readFile(ctx context.Context, file *checkpoint.Snapshot) error {
	wanted := func(s *checkpoint.Section) bool {
		return s.Kind == checkpoint.KindMailbox || s.Kind == checkpoint.KindRecorded || s.Kind == checkpoint.KindQueued || s.Kind == checkpoint.KindReferences
	}
	return checkpoint.ReadSections([]*checkpoint.Snapshot{file}, wanted, func(file *checkpoint.Snapshot, s checkpoint.Section, body []byte) error {
		if s.Kind != checkpoint.KindReferences {
			return r.readMessages(body, 0, functions.MaxKeyGroups)
		}
		segments, err := file.Segments(body)
		for i := 0; i < len(segments) && err == nil; i++ {
			if body, err = checkpoint.ReadSegment(ctx, r.storage, &segments[i]); err == nil {
				err = r.readMessages(body, segments[i].From, segments[i].To)
			}
		}
		return err
	})
}

// readMessages visits the messages for the key groups [from, to).
func (r *queueReader) readMessages(body []byte, from, to functions.KeyGroup) error {
	var m functions.Message
	for len(body) > 0 {
		if r.room <= 0 {
			return errStop
		}
		n, err := functions.ParseMessage(body, &m)
		if err != nil {
			return fmt.Errorf("a pending message is %w", checkpoint.ErrDamaged)
		}
		if group := functions.GroupOf(functions.Hash(m.Key), r.keyGroups); from <= group && group < to {
			r.visit(&m)
		}
		body, r.room = body[n:], r.room-int64(n)
	}
	return nil
}
