package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// tempPrefix marks a file that is being written. It cannot clash with stored files, whose names
	// never start with a dot, or with the files of other programs.
	tempPrefix = ".tmp-weir-"
	// tempAge is the age at which a temporary file counts as abandoned. Another process may share
	// the directory, but no write takes this long.
	tempAge = 10 * time.Minute
)

// DirectoryStorage stores files in a local directory, or on a shared mount that supports hard
// links. Create writes an unnamed (or temporary) file, syncs it, links it to its name, which fails
// if the name is taken, and syncs the directory. Delete does not sync, so a deleted file may
// reappear intact after a power loss. See also Recycle.
type DirectoryStorage struct {
	root    string
	writers sync.Pool // of *blockWriter, which would dominate an epoch's allocations
	blocks  sync.Pool // of *[]byte, for writers of large files
	spares  spares
	// syncs replaces every sync in the power-loss test. Otherwise it is nil.
	syncs func(*os.File) error
}

// Directory opens or creates a directory, tests writing, and removes abandoned temporary files.
func Directory(path string) (*DirectoryStorage, error) {
	d := DirectoryAsItIs(path)
	if err := d.makeDir(d.root); err != nil {
		return nil, fmt.Errorf("open checkpoint directory: %w", err)
	}
	now, err := d.probe()
	if err != nil {
		return nil, fmt.Errorf("open checkpoint directory: it must be writable and support hard links: %w", err)
	}
	if err := d.sweepTemps(now.Add(-tempAge)); err != nil {
		return nil, fmt.Errorf("open checkpoint directory: %w", err)
	}
	return d, nil
}

// DirectoryAsItIs is Directory without the setup, checks and cleanup, for access to a few files. A
// missing directory is treated as empty until the first Create makes it.
func DirectoryAsItIs(path string) *DirectoryStorage {
	return &DirectoryStorage{root: filepath.Clean(path)}
}

// probe tries the operations that Create needs, to reject an unsuitable mount at startup. It
// returns the mount's time, so that a wrong local clock cannot make others' files look abandoned.
func (d *DirectoryStorage) probe() (now time.Time, err error) {
	temp, err := os.CreateTemp(d.root, tempPrefix)
	if err != nil {
		return now, err
	}
	stat, err := temp.Stat()
	if err == nil {
		now = stat.ModTime()
	}
	linked := temp.Name() + "-link"
	err = errors.Join(err, os.Link(temp.Name(), linked))
	return now, errors.Join(err, temp.Close(), os.Remove(temp.Name()), ignoreMissing(os.Remove(linked)))
}

// sweepTemps removes old temporary files. It skips hidden directories, such as a mount's snapshots,
// and unreadable ones, such as lost+found.
func (d *DirectoryStorage) sweepTemps(before time.Time) error {
	return filepath.WalkDir(d.root, func(path string, entry fs.DirEntry, err error) error {
		if path != d.root && entry.IsDir() && (entry.Name()[0] == '.' || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)) {
			return fs.SkipDir
		}
		if err != nil || entry.IsDir() || !strings.HasPrefix(entry.Name(), tempPrefix) {
			return err
		}
		stat, err := entry.Info()
		if err != nil || !stat.ModTime().Before(before) {
			return ignoreMissing(err)
		}
		return ignoreMissing(os.Remove(path))
	})
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// path maps a name to a path, which is always below the root.
func (d *DirectoryStorage) path(name string) (string, error) {
	if err := CheckName(name); err != nil {
		return "", err
	}
	return filepath.Join(d.root, filepath.FromSlash(name)), nil
}

// Create writes a file; see Storage.
func (d *DirectoryStorage) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	path, err := d.path(name)
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	if err := d.create(path, write); err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	return nil
}

func (d *DirectoryStorage) create(path string, write func(io.Writer) error) error {
	dir := filepath.Dir(path)
	done, err := d.createRecycled(path, dir, write)
	if !done {
		err = d.createNew(path, dir, write)
	}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return errors.Join(err, d.discard()) // frees space for a retry
	}
	if errors.Is(err, ErrExists) { // the file may be from a Create that failed or died before its last sync
		return cmp.Or(d.syncDir(dir), err)
	}
	if err != nil {
		return err
	}
	last := d.spares.last()
	if err := d.syncDir(dir); err != nil {
		return err
	}
	d.spares.ripen(dir, last)
	return nil
}

// createNew writes the file to a new inode, and creates missing parent directories.
func (d *DirectoryStorage) createNew(path, dir string, write func(io.Writer) error) error {
	written := false // write cannot be repeated if Prune removes the directory meanwhile
	supported, err := d.createUnnamed(path, dir, func(w io.Writer) error { written = true; return write(w) })
	if errors.Is(err, fs.ErrNotExist) && !written {
		if err := d.makeDir(dir); err != nil {
			return err
		}
		supported, err = d.createUnnamed(path, dir, write)
	}
	if !supported {
		err = d.createTemp(path, dir, write)
	}
	return err
}

// createTemp writes a file under a temporary name, and links it to path.
func (d *DirectoryStorage) createTemp(path, dir string, write func(io.Writer) error) error {
	temp, err := os.CreateTemp(dir, tempPrefix)
	if errors.Is(err, fs.ErrNotExist) {
		if err := d.makeDir(dir); err != nil {
			return err
		}
		temp, err = os.CreateTemp(dir, tempPrefix)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(d.fill(temp, write, func() error { return d.sync(temp, (*os.File).Sync) }), temp.Close()); err != nil {
		// If this fails too, the next open removes the file.
		_ = os.Remove(temp.Name())
		return err
	}
	return linkTemp(temp.Name(), path)
}

// linkTemp links temp to path and removes temp. An NFS client resends either call if the response
// is lost, and may then get an error caused by its own first attempt (link(2), BUGS).
func linkTemp(temp, path string) error {
	err := os.Link(temp, path)
	if errors.Is(err, syscall.EEXIST) {
		err = takenBy(temp, path)
	}
	return errors.Join(err, ignoreMissing(os.Remove(temp)))
}

// takenBy returns ErrExists unless path is a link to temp.
func takenBy(temp, path string) error {
	ours, err := os.Lstat(temp)
	if err != nil {
		return err
	}
	there, err := os.Lstat(path)
	if err == nil && !os.SameFile(ours, there) {
		err = ErrExists
	}
	return err
}

func (d *DirectoryStorage) fill(f *os.File, write func(io.Writer) error, sync func() error) error {
	blocks, ok := d.writers.Get().(*blockWriter)
	if !ok {
		blocks = newBlockWriter(&d.blocks)
	}
	blocks.reset(f)
	defer func() {
		blocks.reset(nil)
		d.writers.Put(blocks)
	}()
	err := write(blocks)
	if err == nil {
		err = blocks.flush()
	}
	if err == nil {
		err = sync()
	}
	return err
}

// makeDir durably creates a directory and its missing parents.
func (d *DirectoryStorage) makeDir(dir string) error {
	stat, err := os.Stat(dir)
	if err == nil && !stat.IsDir() {
		return &fs.PathError{Op: "open", Path: dir, Err: syscall.ENOTDIR}
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := filepath.Dir(dir)
	if err := d.makeDir(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return d.syncDir(parent)
}

func (d *DirectoryStorage) syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.sync(f, (*os.File).Sync), f.Close())
}

// sync runs call on a file or directory, unless a test has replaced it.
func (d *DirectoryStorage) sync(f *os.File, call func(*os.File) error) error {
	if d.syncs != nil {
		return d.syncs(f)
	}
	return call(f)
}

// Open reads a file; see Storage.
func (d *DirectoryStorage) Open(ctx context.Context, name string) (File, error) {
	path, err := d.path(name)
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	f, err := d.open(path)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	return f, nil
}

func (d *DirectoryStorage) open(path string) (File, error) {
	d.spares.opening(path)
	f, err := os.Open(path)
	if err != nil {
		d.spares.closed(path)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, ErrNotExist
	}
	if err != nil {
		return nil, err
	}
	file := &directoryFile{File: f, path: path, spares: &d.spares}
	stat, err := f.Stat()
	if err == nil && !stat.Mode().IsRegular() {
		err = fmt.Errorf("%w: not a regular file", ErrNotExist)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	file.size = stat.Size()
	return file, nil
}

type directoryFile struct {
	*os.File
	path   string
	size   int64
	spares *spares
}

func (f *directoryFile) Size() int64 { return f.size }

// Close closes the file. Only the first call decrements the reader count.
func (f *directoryFile) Close() error {
	err := f.File.Close()
	if !errors.Is(err, os.ErrClosed) {
		f.spares.closed(f.path)
	}
	return err
}

// List walks the part of the tree that the prefix names; see Storage.
func (d *DirectoryStorage) List(ctx context.Context, prefix string) ([]string, error) {
	dir := "."
	if cut := strings.LastIndexByte(prefix, '/'); cut >= 0 {
		dir = prefix[:cut]
		if !validName(dir) {
			return nil, fmt.Errorf("list %q: want elements separated by '/', none empty or starting with a dot", prefix)
		}
	}
	var names []string
	err := filepath.WalkDir(filepath.Join(d.root, filepath.FromSlash(dir)), func(path string, entry fs.DirEntry, err error) error {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil || entry.IsDir() || entry.Name()[0] == '.' { // includes NFS's .nfs files
			return ignoreMissing(err) // deleted concurrently, or a missing directory
		}
		relative, err := filepath.Rel(d.root, path)
		if name := filepath.ToSlash(relative); err == nil && strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list %q: %w", prefix, err)
	}
	slices.Sort(names)
	return names, nil
}

// Delete removes a file; see Storage.
func (d *DirectoryStorage) Delete(ctx context.Context, name string) error {
	path, err := d.path(name)
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("delete %s: %w", name, err)
	}
	done, err := d.recycle(path)
	if !done {
		err = ignoreMissing(os.Remove(path))
	}
	if err != nil {
		return fmt.Errorf("delete %s: %w", name, err)
	}
	return nil
}

// Sync syncs the directory; see Storage.
func (d *DirectoryStorage) Sync(ctx context.Context, directory string) error {
	path, err := d.path(directory)
	if err != nil {
		return err
	}
	if err = ctx.Err(); err == nil {
		err = ignoreMissing(d.syncDir(path))
	}
	if err != nil {
		return fmt.Errorf("sync %s: %w", directory, err)
	}
	return nil
}

// Refresh opens the directory, which makes an NFS client revalidate its cached lookups of missing
// files (nfs(5), close-to-open cache consistency). See Storage.
func (d *DirectoryStorage) Refresh(_ context.Context, directory string) error {
	path, err := d.path(directory)
	if err != nil {
		return err
	}
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return f.Close()
}
