package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
)

// Fail says why the savepoint was not completed, and removes what its writer has written of it. Whoever still writes it finds that out
// by Complete. ErrExists says that it is complete, or another's by now: a copy may have taken its name.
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

// Sync makes a description durable that may be there though its write has failed: else a loss of power could take it back, and the next leader
// would remove the files that a job has started from.
func (s *Savepoint) Sync(ctx context.Context, storage Storage) error {
	if err := storage.Sync(ctx, savepointPrefix+s.Name); err != nil {
		return fmt.Errorf("savepoint %s: %w", s.Name, err)
	}
	return nil
}
