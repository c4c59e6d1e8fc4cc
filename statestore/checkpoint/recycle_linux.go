package checkpoint

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// canRecycle reports whether dir supports RENAME_NOREPLACE.
func canRecycle(dir string) (bool, error) {
	temp, err := os.CreateTemp(dir, tempPrefix)
	if err != nil {
		return false, err
	}
	renamed := temp.Name() + "-renamed"
	failed := renameNew(temp.Name(), renamed)
	err = errors.Join(temp.Close(), ignoreMissing(os.Remove(temp.Name())), ignoreMissing(os.Remove(renamed)))
	return failed == nil, err
}

// renameNew renames a file, or fails with EEXIST if the new name is taken.
func renameNew(from, to string) error {
	if err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE); err != nil {
		return &fs.PathError{Op: "rename", Path: to, Err: err}
	}
	return nil
}

// createRecycled overwrites a spare in dir, and renames it to path once it is complete and synced.
// If there is no spare, it does nothing and returns false.
func (d *DirectoryStorage) createRecycled(path, dir string, write func(io.Writer) error) (done bool, err error) {
	from := d.spares.take(dir)
	if from == "" {
		return false, nil
	}
	f, size := openSpare(from)
	if f == nil {
		_ = os.Remove(from) // modified externally; sweepTemps cleans up if this fails
		return false, nil
	}
	err = d.fill(f, write, func() (err error) {
		size, err = d.syncRecycled(f, size)
		return err
	})
	if err == nil {
		err = renameNew(from, path)
	}
	if errors.Is(err, unix.EEXIST) {
		return true, errors.Join(ErrExists, f.Close(), d.keep("", spare{dir: dir, path: from, size: size, ripe: true}))
	}
	if err != nil {
		_ = os.Remove(from) // sweepTemps cleans up if this fails
	}
	return true, errors.Join(err, f.Close())
}

// openSpare opens a spare for writing and returns its size. It returns nil if the spare has changed
// since Delete. A second hard link means that someone keeps the file as a copy.
func openSpare(path string) (*os.File, int64) {
	fd, err := unix.Open(path, unix.O_WRONLY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, 0
	}
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil || stat.Nlink != 1 || stat.Mode&unix.S_IFMT != unix.S_IFREG {
		_ = unix.Close(fd) // nothing was written
		return nil, 0
	}
	return os.NewFile(uintptr(fd), path), stat.Size
}

// syncRecycled truncates a file of size bytes at the write offset, which it returns, and syncs it.
func (d *DirectoryStorage) syncRecycled(f *os.File, size int64) (int64, error) {
	end, err := f.Seek(0, io.SeekCurrent)
	if err == nil && end < size {
		err = f.Truncate(end)
	}
	if err == nil {
		err = d.sync(f, syncData)
	}
	return end, err
}
