package election

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"syscall"
	"time"
)

// File chooses the process that holds the file at a path locked: of processes on one machine, or on a mount whose locks are of all
// hosts.
type File struct {
	Path string
	Log  *slog.Logger
}

// fileRetry is how often a process that stands by looks whether the file is free: a small part of what a takeover takes.
const fileRetry = 100 * time.Millisecond

// Campaign waits for the lock, and for a mount that is away once the file was opened. The system lets go of it when the process ends,
// however that happens, and never before: it is not lost.
func (f File) Campaign(ctx context.Context) (lost <-chan struct{}, resign func(), err error) {
	file, err := os.OpenFile(f.Path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, nil, fmt.Errorf("open the election lock file: %w", err)
	}
	again := time.NewTicker(fileRetry)
	defer again.Stop()
	for said := false; ctx.Err() == nil; {
		err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		switch {
		case err == nil:
			return make(chan struct{}), func() { _ = file.Close() }, nil // closing lets go of it
		case errors.Is(err, errors.ErrUnsupported):
			return nil, nil, errors.Join(fmt.Errorf("lock %s: %w", f.Path, err), file.Close())
		case !errors.Is(err, syscall.EWOULDBLOCK):
			if !said {
				f.Log.Warn("leader election is waiting for its lock file", "path", f.Path, "err", err)
				said = true
			}
			file = f.reopened(file)
		}
		select {
		case <-again.C:
		case <-ctx.Done():
		}
	}
	return nil, nil, errors.Join(ctx.Err(), file.Close())
}

// reopened is the file as a mount that came back knows it, or the same while there is none. It makes no file: where nothing is mounted
// that would be another one.
func (f File) reopened(file *os.File) *os.File {
	again, err := os.OpenFile(f.Path, os.O_RDWR, 0)
	if err != nil {
		return file // the next try says whether it can be locked
	}
	_ = file.Close() // it has no lock
	return again
}
