package wasm

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// errGroupWritable is expected on Kubernetes, which makes everything on a volume group-writable
// when it mounts the volume for a pod with fsGroup.
var errGroupWritable = errors.New("is writable by its group; want 0700")

// openDirs creates the cache directories. The cache holds machine code, so its content is
// discarded if another user could have changed it.
func (e *Engine) openDirs() error {
	err := e.resetDirs(tempDir)
	if errors.Is(err, errGroupWritable) {
		e.cfg.Log.Warn("discarding the module cache; modules will be compiled again", "err", err)
		if err = os.Chmod(e.path(), 0o700); err == nil {
			err = e.resetDirs(preparedDir, codeDir, tempDir)
		}
	}
	if err != nil {
		return fmt.Errorf("open module cache: %w", err)
	}
	return nil
}

// restoreDirs creates the directories again if one was deleted while the engine runs.
func (e *Engine) restoreDirs() error {
	for _, dir := range []string{preparedDir, codeDir, tempDir} {
		if _, err := os.Stat(e.path(dir)); !errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err := e.resetDirs(); err != nil {
			return fmt.Errorf("create the module cache again: %w", err)
		}
	}
	return nil
}

// resetDirs removes the named directories, then creates and checks all of them.
func (e *Engine) resetDirs(remove ...string) error {
	for _, dir := range remove {
		// The compiler of a process that was just killed can still add files. A later start removes them.
		if err := os.RemoveAll(e.path(dir)); err != nil && !(dir == tempDir && errors.Is(err, os.ErrExist)) {
			return err
		}
	}
	for _, dir := range []string{"", preparedDir, codeDir, tempDir} {
		if err := os.MkdirAll(e.path(dir), 0o700); err != nil {
			return err
		}
		if err := checkPrivate(e.path(dir)); err != nil {
			return err
		}
	}
	return nil
}

// checkPrivate returns an error if another user can write to the directory.
func checkPrivate(path string) error {
	var s unix.Stat_t
	if err := unix.Stat(path, &s); err != nil {
		return fmt.Errorf("stat %s: %w", path, err)
	}
	switch mode := s.Mode & 0o777; {
	case int(s.Uid) != os.Geteuid():
		return fmt.Errorf("%s belongs to user %d, who could write code into it; use a directory owned by user %d",
			path, s.Uid, os.Geteuid())
	case mode&0o002 != 0:
		return fmt.Errorf("%s has mode %#o, so any user could write code into it; want 0700", path, mode)
	case mode&0o020 != 0:
		return fmt.Errorf("%s %w", path, errGroupWritable)
	}
	return nil
}
