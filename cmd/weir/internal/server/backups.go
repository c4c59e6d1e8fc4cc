package server

import (
	"bytes"
	"context"
	"fmt"
	"os"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// backups returns the backup settings of a JobManager.
func (w *Resources) backups() backup.Config {
	c := w.Config.Backups
	c.Open = func(ctx context.Context, location string, write bool) (_ checkpoint.Storage, _ func() error, err error) {
		settings, err := w.Config.BackupStorage(location)
		if err != nil {
			return nil, nil, err
		}
		if settings.ReadOnly = !write; !settings.IsDirectory() {
			return openBucket(ctx, &settings)
		}
		if write {
			directory, err := checkpoint.Directory(settings.Address)
			if err != nil {
				return nil, nil, err
			}
			return directory, directory.Close, nil
		}
		// The first backup creates the default directory. Any other may be a typo, or on the client's host.
		if _, err := os.Stat(settings.Address); err != nil && location != w.Config.Backups.Storage {
			return nil, nil, fmt.Errorf("on the server: %w", err)
		}
		return checkpoint.DirectoryAsItIs(settings.Address), func() error { return nil }, nil
	}
	return c
}

// moduleStore implements jobmanager.Config.Modules.
type moduleStore struct{ *deploy.Modules }

func (m moduleStore) Store(ctx context.Context, module []byte) error {
	_, err := m.Put(ctx, bytes.NewReader(module))
	return err
}
