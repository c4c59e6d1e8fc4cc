// Package backups copies a running installation to another storage, and restores it. See [Service].
package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sync/semaphore"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/runtime/jobmanager/internal/admission"
	"github.com/weir-run/weir/runtime/jobmanager/internal/directory"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/runtime/jobmanager/internal/usage"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Config connects a Service to its JobManager.
type Config struct {
	backup.Config
	Jobs    *directory.Directory
	Masters *master.Factory // has the storage, the registry and the quotas
	Usage   *usage.Store
	Leader  admission.Leader
	Log     *slog.Logger

	// These fields are described in jobmanager.Config.
	Modules savepoints.Modules
	Check   func(context.Context, *functions.Job) ([]string, error)
	Rewind  savepoints.Rewind
}

// Service creates, expires and restores backups.
//
// A backup has a savepoint of each job, and what a savepoint omits so that it can become another
// job: the record with the UID, and the facts from which idempotency keys derive. A restored job is
// therefore the same job to Kafka, PostgreSQL, Redis and its services. The original may still be
// running, so the copy touches none of them until an operator confirms that it is not.
type Service struct {
	Config
	turn    *semaphore.Weighted // held by each operation that writes or deletes, or restores
	history history
	lister  lister
}

// New returns a Service. Run takes the scheduled backups.
func New(c Config) *Service {
	return &Service{Config: c, turn: semaphore.NewWeighted(1), history: history{storage: c.Masters.Storage}, lister: lister{turn: semaphore.NewWeighted(1)}}
}

// mode is how an operation uses a location.
type mode int

const (
	reads    mode = iota
	restores      // reads, and must not overlap with a deletion
	deletes
	writes
)

// at opens a location, and runs do.
func at[T any](ctx context.Context, s *Service, location string, m mode, do func(checkpoint.Storage) (T, error)) (none T, _ error) {
	if location = cmp.Or(location, s.Storage); location == "" || s.Open == nil {
		return none, status.Error(status.Invalid, "backup-storage", "no backup storage",
			"name a directory or s3://bucket/prefix with --storage, or start the server with --backup-storage")
	}
	if m != reads {
		if err := s.turn.Acquire(ctx, 1); err != nil {
			return none, err
		}
		defer s.turn.Release(1)
	}
	if err := cmp.Or(s.Jobs.CheckReady(), s.Leader.Check(ctx)); err != nil {
		return none, err
	}
	storage, closeStorage, err := s.Open(ctx, location, m >= deletes)
	if err != nil {
		return none, status.Error(status.Invalid, "backup-storage", "cannot open the backup storage", err.Error())
	}
	defer closeStorage() // every write is durable already
	return do(storage)
}

var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,199}$`)

// find returns a backup in any state.
func (s *Service) find(ctx context.Context, storage checkpoint.Storage, name string) (folder, *index, error) {
	f, x, err := folder{storage, name}, (*index)(nil), error(checkpoint.ErrNotExist)
	if validName.MatchString(name) {
		x, err = f.readIndex(ctx)
	}
	if errors.Is(err, checkpoint.ErrNotExist) {
		return f, nil, status.Error(status.NotFound, "unknown-backup", "no such backup", fmt.Sprintf("backup %q does not exist; see weir backups list", name))
	}
	if err != nil {
		return f, nil, err
	}
	own, err := s.history.load(ctx)
	x.Foreign = x.Installation != "" && x.Installation != own.Installation
	return f, x, err
}

// usable is find for a backup that counts.
func (s *Service) usable(ctx context.Context, storage checkpoint.Storage, name string) (folder, *index, error) {
	f, x, err := s.find(ctx, storage, name)
	switch {
	case err != nil:
	case x.State == backup.Unfinished:
		err = unusable(name, errors.New("it is in progress or was interrupted"))
	case x.State == backup.Damaged:
		err = unusable(name, errors.New(x.Error))
	}
	return f, x, err
}

func unusable(name string, cause error) error {
	return status.Error(status.Conflict, "backup-damaged", "the backup cannot be used", fmt.Sprintf("backup %s: %v\nuse another one from weir backups list", name, cause))
}

func isDamage(err error) bool {
	return errors.Is(err, checkpoint.ErrDamaged) || errors.Is(err, checkpoint.ErrNewer) || errors.Is(err, checkpoint.ErrNotExist)
}

// explainDamage turns an error about a backup's files into an API error.
func explainDamage(name string, err error) error {
	if isDamage(err) {
		return unusable(name, err)
	}
	return err
}

// List returns all backups, oldest first.
func (s *Service) List(ctx context.Context, location string) ([]backup.Backup, error) {
	return at(ctx, s, location, reads, func(storage checkpoint.Storage) ([]backup.Backup, error) { return s.list(ctx, storage) })
}

func (s *Service) list(ctx context.Context, storage checkpoint.Storage) ([]backup.Backup, error) {
	names, err := storage.List(ctx, rootPrefix)
	if err != nil {
		return nil, fmt.Errorf("list backups: %w", err)
	}
	for i := range names {
		names[i], _, _ = strings.Cut(strings.TrimPrefix(names[i], rootPrefix), "/")
	}
	all := []backup.Backup{}
	for _, name := range slices.Compact(names) {
		switch _, x, err := s.find(ctx, storage, name); {
		case err == nil:
			all = append(all, x.Backup)
		case !status.Is(err, "unknown-backup"): // deleted meanwhile, or a stray file
			return nil, err
		}
	}
	slices.SortStableFunc(all, func(a, b backup.Backup) int { return a.Time.Compare(b.Time) })
	return all, nil
}

// Describe returns one backup.
func (s *Service) Describe(ctx context.Context, location, name string) (backup.Backup, error) {
	return at(ctx, s, location, reads, func(storage checkpoint.Storage) (backup.Backup, error) {
		_, x, err := s.find(ctx, storage, name)
		if err != nil {
			return backup.Backup{}, err
		}
		return x.Backup, nil
	})
}

// Verify reads all of a backup, and compares it with its checksums.
func (s *Service) Verify(ctx context.Context, location, name string) (backup.Backup, error) {
	return at(ctx, s, location, reads, func(storage checkpoint.Storage) (backup.Backup, error) {
		f, x, err := s.usable(ctx, storage, name)
		if err != nil {
			return backup.Backup{}, err
		}
		errs, seen := []error{readSealed(ctx, f, accessFile, &access.Saved{})}, map[string]bool{}
		for _, entry := range x.Jobs {
			j, err := f.readJob(ctx, entry.Name)
			if err == nil {
				err = j.savepoint.Verify(ctx, f)
			}
			errs = append(errs, err)
			for _, digest := range entry.Modules {
				if !seen[digest] {
					_, err := f.readModule(ctx, digest)
					seen[digest], errs = true, append(errs, err)
				}
			}
		}
		return x.Backup, cmp.Or(ctx.Err(), explainDamage(name, errors.Join(errs...)))
	})
}

// Delete removes a backup in any state, of any installation.
func (s *Service) Delete(ctx context.Context, location, name string) error {
	_, err := at(ctx, s, location, deletes, func(storage checkpoint.Storage) (struct{}, error) {
		f, _, err := s.find(ctx, storage, name)
		if err == nil {
			err = f.remove(ctx)
		}
		if own := s.history.current.Load(); own != nil && own.Others.Storage == cmp.Or(location, s.Storage) {
			err = cmp.Or(err, s.refreshListing(ctx, name))
		}
		return struct{}{}, err
	})
	return err
}

// Expire deletes this installation's old backups, and returns them.
func (s *Service) Expire(ctx context.Context, location string, keep int) ([]backup.Backup, error) {
	return s.expire(ctx, location, keep, func(*backup.Backup) bool { return true })
}

func (s *Service) expire(ctx context.Context, location string, keep int, covers func(*backup.Backup) bool) ([]backup.Backup, error) {
	return at(ctx, s, location, deletes, func(storage checkpoint.Storage) ([]backup.Backup, error) {
		all, err := s.list(ctx, storage)
		old := expired(slices.DeleteFunc(all, func(b backup.Backup) bool { return b.Foreign || b.Installation == "" || !covers(&b) }), keep)
		for i := 0; err == nil && i < len(old); i++ {
			err = folder{storage, old[i].Name}.remove(ctx)
		}
		return old, err
	})
}

// expired returns the backups to delete from a list that starts with the oldest. It spares the newest
// keep that count, and the last copy of each job that later backups have failed to save. No backup
// of this installation is in progress, so the unfinished ones were interrupted.
func expired(all []backup.Backup, keep int) []backup.Backup {
	old, failed, saved := []backup.Backup{}, map[string]bool{}, map[string]bool{}
	for _, b := range slices.Backward(all) {
		lastCopy := slices.ContainsFunc(b.Jobs, func(j backup.SavedJob) bool { return failed[j.UID] && !saved[j.UID] })
		if b.State == backup.Unfinished || keep <= 0 && !lastCopy {
			old = append(old, b)
			continue
		}
		for _, j := range b.Jobs {
			saved[j.UID] = true
		}
		for _, j := range b.Failed {
			failed[j.UID] = failed[j.UID] || keep > 0
		}
		keep--
	}
	return old
}
