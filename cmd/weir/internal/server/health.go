package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weir-run/weir/runtime/taskmanager"
)

const (
	// diskFull is the free space below which a disk counts as full. A compiled module can take that much.
	diskFull = 32 << 20
	// A disk is almost full if less than a tenth is free, and less than diskLow.
	diskLow = 5 << 30
)

// checkDisk implements taskmanager.Config.CheckDisk for the data directory.
func (w *Resources) checkDisk(context.Context) (warning string, err error) {
	dir := w.Config.Data
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return "", fmt.Errorf("%s: %w", dir, err)
	}
	free, size := int64(disk.Bavail)*int64(disk.Bsize), int64(disk.Blocks)*int64(disk.Bsize)
	if size > 0 && free < max(min(size/10, diskLow), diskFull) { // some file systems report no size
		warning = fmt.Sprintf("the disk of %s has %d of %d MiB free", dir, free>>20, size>>20)
	}
	if size > 0 && free < diskFull {
		return warning, fmt.Errorf("%s is full", dir)
	}
	name := filepath.Join(dir, ".weir-check") // a read-only or hung disk, or one without inodes, has free space
	if err := os.WriteFile(name, []byte{0}, 0o600); err != nil {
		return warning, err
	}
	return warning, os.Remove(name)
}

// healthCheck implements deploy.Config.Health. A nil one passes.
type healthCheck func() (warning string, err error)

func (f healthCheck) Check() (warning string, err error) {
	if f == nil {
		return "", nil
	}
	return f()
}

// taskManagerHealth returns the function for Node.Health. A dependency of a single job leaves the
// process ready, and is not named to callers without a token.
func taskManagerHealth(tasks *taskmanager.Manager) healthCheck {
	return func() (_ string, err error) {
		var warnings, causes []string
		faults, warning := tasks.Health()
		if warning != "" {
			warnings = append(warnings, warning)
		}
		for _, f := range faults {
			if f.JobOnly {
				warnings = append(warnings, "a job avoids this TaskManager because of a fault ("+f.Dependency+"); for the cause, run: weir taskmanagers")
			} else {
				causes = append(causes, f.Cause)
			}
		}
		if len(causes) > 0 {
			err = errors.New(strings.Join(causes, "; "))
		}
		return strings.Join(warnings, "; "), err
	}
}
