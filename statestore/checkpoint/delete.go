package checkpoint

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"
)

// ConcurrentDeleter is implemented by a Storage whose Delete is a network round trip. Every
// TaskManager writes a file per checkpoint, so deleting one file at a time would fall behind.
type ConcurrentDeleter interface {
	// DeleteConcurrency returns how many Delete calls a sweep may have in progress.
	DeleteConcurrency() int
}

// deleteUnused deletes the files that are marked for deletion and not needed. It stops at the first
// error; the remaining files stay marked for the next sweep.
func (l *Log) deleteUnused(ctx context.Context, needed func(name string) bool) error {
	names := slices.DeleteFunc(l.leftover(), needed)
	storage, ok := l.storage.(ConcurrentDeleter)
	if !ok {
		for _, name := range names {
			if err := l.deleteMarked(ctx, name); err != nil {
				return err
			}
		}
		return nil
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(max(1, storage.DeleteConcurrency()))
	for _, name := range names {
		group.Go(func() error { return l.deleteMarked(ctx, name) })
	}
	return group.Wait()
}

func (l *Log) deleteMarked(ctx context.Context, name string) error {
	if !l.isDoomed(name) {
		return nil
	}
	err := l.storage.Delete(ctx, name)
	if err == nil {
		l.spare(name)
	}
	return err
}
