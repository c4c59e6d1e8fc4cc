package checkpoint

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// createUnnamed writes an unnamed file (O_TMPFILE) and links it when complete. That saves adding
// and removing a directory entry: 1 KB takes 0.84 ms instead of 1.59 ms on ext4, including both
// syncs. If the file system lacks support, it does nothing and supported is false.
func (d *DirectoryStorage) createUnnamed(path, dir string, write func(io.Writer) error) (supported bool, err error) {
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EISDIR) || errors.Is(err, unix.EINVAL) {
		return false, nil
	}
	if err != nil {
		return true, &fs.PathError{Op: "open", Path: dir, Err: err}
	}
	f := os.NewFile(uintptr(fd), path)
	err = d.fill(f, write, func() error { return d.sync(f, syncData) })
	if err == nil {
		err = unix.Linkat(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", fd), unix.AT_FDCWD, path, unix.AT_SYMLINK_FOLLOW)
		if errors.Is(err, unix.EEXIST) {
			err = ErrExists
		} else if err != nil {
			err = &fs.PathError{Op: "link", Path: path, Err: err}
		}
	}
	return true, errors.Join(err, f.Close())
}

// syncData syncs a file's content, but not its timestamps.
func syncData(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }
