package smallfile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// Kept is the number of older files of a Series that remain for manual recovery.
	Kept = 2
	// readTries bounds the retries if a file is replaced while it is being read.
	readTries = 8
)

// Series is a value that is stored whole in numbered files, of which the newest counts.
type Series struct {
	Prefix   string // such as quotas/
	MaxBytes int64
}

// Newest returns the content of the newest file, and the names of all, the oldest first.
func (s Series) Newest(ctx context.Context, storage checkpoint.Storage) (body []byte, names []string, err error) {
	for range readTries {
		names, err = storage.List(ctx, s.Prefix)
		if err != nil {
			return nil, nil, fmt.Errorf("list %s: %w", s.Prefix, err)
		}
		names = slices.DeleteFunc(names, func(name string) bool { // such as one that was damaged, and renamed
			_, err := strconv.ParseUint(strings.TrimPrefix(name, s.Prefix), 10, 64)
			return err != nil
		})
		if len(names) == 0 {
			return nil, nil, nil
		}
		body, err = Read(ctx, storage, names[len(names)-1], s.MaxBytes)
		if !errors.Is(err, checkpoint.ErrNotExist) {
			break
		}
	}
	return body, names, err
}

// Sync makes the newest file durable. It may be from an Append that has failed, so call Sync before
// reporting that it has a change.
func (s Series) Sync(ctx context.Context, storage checkpoint.Storage) error {
	return storage.Sync(ctx, strings.TrimSuffix(s.Prefix, "/"))
}

// Append creates a file unless it exists, and deletes the oldest of the names that Newest returned.
// Only a later call of Newest shows whether the file counts, because other writers may have used
// and deleted its name.
func (s Series) Append(ctx context.Context, storage checkpoint.Storage, sequence uint64, body []byte, names []string) error {
	name := fmt.Sprintf("%s%016d", s.Prefix, sequence)
	if int64(len(body)) > s.MaxBytes {
		return fmt.Errorf("%s would have %d bytes; the limit is %d", name, len(body), s.MaxBytes)
	}
	err := Write(ctx, storage, name, body)
	if err != nil && !errors.Is(err, checkpoint.ErrExists) {
		return fmt.Errorf("write %s: %w", name, err)
	}
	for _, old := range names[:max(0, len(names)-Kept)] {
		_ = storage.Delete(ctx, old) // a leftover file is ignored
	}
	return nil
}
