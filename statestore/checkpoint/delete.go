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

// BatchDeleter is implemented by a Storage that deletes many files with few requests.
type BatchDeleter interface {
	// DeleteAll is Delete for each name. After an error, only a prefix of them is deleted.
	DeleteAll(ctx context.Context, names []string) error
}

// deleteManifests deletes the oldest manifests in order, so that an interruption leaves no gap.
func (l *Log) deleteManifests(ctx context.Context, numbers []uint64) error {
	size, remove := 1, func(ctx context.Context, names []string) error { return l.storage.Delete(ctx, names[0]) }
	if batch, ok := l.storage.(BatchDeleter); ok {
		size, remove = maxBatch, batch.DeleteAll
	}
	for some := range slices.Chunk(numbers, size) {
		var names []string
		for _, number := range some {
			names = append(names, manifestName(l.prefix, number))
		}
		if err := remove(ctx, names); err != nil {
			return err
		}
		for _, number := range some {
			l.forget(number)
		}
	}
	return nil
}

// maxBatch is the number of files in one call of DeleteAll.
const maxBatch = 256

func (l *Log) deleteBatches(ctx context.Context, storage BatchDeleter, names []string) error {
	for some := range slices.Chunk(names, maxBatch) {
		some = slices.DeleteFunc(some, func(name string) bool { return !l.isDoomed(name) })
		if err := storage.DeleteAll(ctx, some); err != nil {
			return err
		}
		for _, name := range some {
			l.spare(name)
		}
	}
	return nil
}

// deleteUnused deletes the files that are marked for deletion and not needed. It stops at the first
// error; the remaining files stay marked for the next sweep.
func (l *Log) deleteUnused(ctx context.Context, needed func(name string) bool) error {
	names := slices.DeleteFunc(l.leftover(), needed)
	if storage, ok := l.storage.(BatchDeleter); ok {
		return l.deleteBatches(ctx, storage, names)
	}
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
