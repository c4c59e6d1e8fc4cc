package queue

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// spillRetry is the pause after a failed write. Epochs that need the segment fail meanwhile, and
// repeated failures end the attempt.
const spillRetry = 100 * time.Millisecond

// Spiller writes and reads one task's segment files, so that the task never waits for storage. If
// tasks shared one, the names and order of their files would depend on Go's scheduler.
type Spiller struct {
	storage checkpoint.Storage
	name    func(sequence int) string
	written func(error)
	write   *wire.Inbox[*segment]
	read    *wire.Inbox[*segment]
	files   int // number of names used; belongs to RunWrites
}

// NewSpiller returns a Spiller that names its files with name and calls written after each write
// attempt. The caller must run RunWrites and RunReads.
func NewSpiller(storage checkpoint.Storage, name func(sequence int) string, written func(error)) *Spiller {
	return &Spiller{
		storage: storage, name: name, written: written,
		write: wire.NewInbox[*segment](nil), read: wire.NewInbox[*segment](nil),
	}
}

// RunWrites writes segments in submission order until ctx is done.
func (s *Spiller) RunWrites(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.write.Ready():
		}
		if ctx.Err() != nil { // select picks at random if both are ready
			return nil
		}
		for _, next := range s.write.Take(nil) {
			for !s.store(ctx, next) {
				if !backoff.Sleep(ctx, spillRetry) {
					return nil
				}
			}
		}
	}
}

// store writes a segment, or deletes its file if it is already durable. It returns false if the
// write must be retried.
func (s *Spiller) store(ctx context.Context, next *segment) bool {
	if next.durable.Load() {
		// If this fails, the JobManager removes the file as an orphan.
		_ = s.storage.Delete(ctx, next.place.File.Name)
		return true
	}
	if next.unwanted.Load() {
		next.store.notify(&Event{segment: next})
		return true
	}
	s.files++
	name := s.name(s.files)
	file, err := checkpoint.CreateSegment(ctx, s.storage, name, next.store.id, next.runs)
	if err != nil {
		s.written(err)
		return false
	}
	next.place.File = file
	next.durable.Store(true)
	next.store.notify(&Event{segment: next})
	s.written(nil)
	return true
}

// RunReads loads requested segments until ctx is done or a read fails.
func (s *Spiller) RunReads(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.read.Ready():
		}
		if ctx.Err() != nil { // select picks at random if both are ready
			return nil
		}
		for _, next := range s.read.Take(nil) {
			event, err := s.load(ctx, next)
			if err != nil {
				return err
			}
			next.store.notify(event)
		}
	}
}

func (s *Spiller) load(ctx context.Context, next *segment) (*Event, error) {
	data, err := checkpoint.ReadSegment(ctx, s.storage, &next.place)
	if err != nil || !next.restored {
		return &Event{segment: next, loaded: true, data: data, exact: true}, err
	}
	kept, err := filterRestored(data, next.place.From, next.place.To, next.store.groups)
	if err != nil {
		return nil, fmt.Errorf("segment %s: %w: %w", next.place.File.Name, checkpoint.ErrDamaged, err)
	}
	if mark := next.store.Mark; mark != "" || next.place.Repeated {
		return &Event{segment: next, loaded: true, data: markAll(kept, mark, next.place.Repeated)}, nil
	}
	return &Event{segment: next, loaded: true, data: kept, exact: len(kept) == len(data)}, nil
}
