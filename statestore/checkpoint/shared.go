package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// ErrNotShared reports that a storage lacks a file that another process of the cluster has written.
var ErrNotShared = errors.New("the processes do not share one checkpoint storage: " +
	"check the mount and --checkpoint-storage on both hosts")

// CheckShared returns ErrNotShared unless the log has a manifest that is known to be committed, or
// a later one. It normally takes one request.
func (l *Log) CheckShared(ctx context.Context, number uint64) error {
	name := manifestName(l.prefix, number)
	file, err := l.storage.Open(ctx, name)
	if err == nil {
		return file.Close()
	}
	if !errors.Is(err, ErrNotExist) {
		return err
	}
	if err := l.storage.Refresh(ctx, strings.TrimSuffix(l.prefix, "/")); err != nil {
		return err
	}
	names, err := l.storage.List(ctx, l.prefix+manifestPrefix)
	if err == nil && (len(names) == 0 || names[len(names)-1] < name) {
		err = fmt.Errorf("%s is missing, so %w", name, ErrNotShared)
	}
	return err
}
