package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
)

// Fail records why the savepoint failed, and removes its writer's files. If the writer is still
// running, its Complete fails. ErrExists means that the savepoint is complete, or that another one,
// such as a copy, has taken its name.
func (s *Savepoint) Fail(ctx context.Context, storage Storage, why string) error {
	if err := s.ours(ctx, storage, begunFile); err != nil {
		return fmt.Errorf("savepoint %s: %w", s.Name, err)
	}
	written := func(file string) bool { return strings.HasSuffix(file, "-"+s.Token) }
	if err := s.heading(why).create(ctx, storage, describedFile); errors.Is(err, ErrExists) {
		there, unread := readDescription(ctx, storage, s.Name, describedFile)
		if unread != nil {
			return fmt.Errorf("savepoint %s: %w", s.Name, unread)
		}
		if there.State != SavepointFailed {
			if there.Token != s.Token {
				return errors.Join(err, s.remove(ctx, storage, func(file string) bool { return written(file) || file == begunFile }))
			}
			return cmp.Or(s.Sync(ctx, storage), err)
		}
	} else if err != nil {
		return err
	}
	return s.remove(ctx, storage, written)
}

// Sync makes a description durable that exists although its write returned an error. Otherwise, a
// power loss could undo it, and the next leader would remove files that a job has started from.
func (s *Savepoint) Sync(ctx context.Context, storage Storage) error {
	if err := storage.Sync(ctx, savepointPrefix+s.Name); err != nil {
		return fmt.Errorf("savepoint %s: %w", s.Name, err)
	}
	return nil
}
