package datadir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/weir-run/weir/internal/command/usererr"
)

// LockFile is locked by the process that uses the directory. It contains that process's ID.
const LockFile = "lock"

// maxLockBytes bounds what is read of another process's lock file.
const maxLockBytes = 64

// Lock creates dir and locks it exclusively until the returned file is closed.
func Lock(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, unusable(err)
	}
	file, err := os.OpenFile(filepath.Join(dir, LockFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, unusable(err)
	}
	err = flock(file, syscall.LOCK_EX)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = inUseError(dir, file)
	} else if err == nil {
		err = writePID(file)
	}
	if err != nil {
		_ = file.Close() // the error before it is the one that counts
		return nil, err
	}
	return file, nil
}

// LockShared keeps servers out of dir until the returned file is closed. It writes nothing.
func LockShared(dir string) (*os.File, error) {
	file, err := os.Open(filepath.Join(dir, LockFile))
	if err != nil {
		return nil, err
	}
	if err = flock(file, syscall.LOCK_SH); err == nil {
		return file, nil
	}
	defer file.Close() // it was only read
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, inUseError(dir, file)
	}
	return nil, err
}

func unusable(err error) error {
	return usererr.New(fmt.Sprintf("the data directory cannot be used: %v", err),
		"make it writable, or choose another with --data")
}

const (
	// lockTimeout is how long a process that was just killed may take until the system has let go of its lock.
	lockTimeout = 2 * time.Second
	lockRetry   = 10 * time.Millisecond
)

// flock locks the file, or returns EWOULDBLOCK when another process keeps it.
func flock(file *os.File, how int) error {
	for deadline := time.Now().Add(lockTimeout); ; time.Sleep(lockRetry) {
		err := syscall.Flock(int(file.Fd()), how|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) || time.Now().After(deadline) {
			return err
		}
	}
}

// inUseError says who holds a data directory.
func inUseError(dir string, file *os.File) error {
	holder := "another process"
	text, err := io.ReadAll(io.LimitReader(file, maxLockBytes))
	if pid := strings.TrimSpace(string(text)); err == nil && pid != "" {
		holder = "process " + pid
	}
	return usererr.New(fmt.Sprintf("data directory %s is in use by %s", dir, holder),
		"stop it, or choose another directory with --data")
}

func writePID(file *os.File) error {
	if err := file.Truncate(0); err != nil {
		return fmt.Errorf("write lock file: %w", err)
	}
	if _, err := fmt.Fprintf(file, "%d\n", os.Getpid()); err != nil {
		return fmt.Errorf("write lock file: %w", err)
	}
	return nil
}
