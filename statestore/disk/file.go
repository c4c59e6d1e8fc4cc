package disk

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
)

// ErrDisk reports that a task's state on disk cannot be read or written. The next attempt rebuilds
// it from the checkpoint.
var ErrDisk = errors.New("state on disk cannot be used")

var errDamaged = errors.New("a record is corrupt")

type storage interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Name() string
	// Discard frees the disk space of a range, or zeroes the range if that is not possible.
	Discard(at, size int64)
	// Expect hints that a range will be read soon.
	Expect(at, size int64)
}

// maxSpare is the free space kept for reuse. The excess is returned to the file system, which is
// slow, because Linux first writes its dirty pages.
const maxSpare = 64 << 20

// file holds the evicted state of all tasks of a process. It exists while a key group or an image
// has an extent in it, and is never synced.
type file struct {
	dir   string
	open  func(dir string) (storage, error) // replaced in tests
	spare int64                             // maxSpare, except in tests
	log   *slog.Logger

	mu    sync.Mutex // guards what follows, and all fields of volume except storage
	on    *volume    // nil while no extent is allocated
	given uint32     // the last serial number; starts at random, to avoid an earlier process's
}

// volume is one incarnation of the file, from the first allocation to the last release.
type volume struct {
	storage
	end   int64
	users int               // allocated extents
	holds map[int64]int     // extra references to extents, by offset
	free  map[int64][]int64 // offsets of released extents, by size
	holes map[int64][]int64 // like free, but their disk space has been discarded
	bytes int64             // total size of free

	trimming bool
	trimmer  sync.WaitGroup
}

func newVolume(s storage) *volume {
	return &volume{storage: s, holds: map[int64]int{}, free: map[int64][]int64{}, holes: map[int64][]int64{}}
}

// place is an allocated extent. Serial is unique and nonzero, even if the range is reused.
type place struct {
	At     int64
	Size   int
	Serial uint32
}

// allocate reserves an extent for take. used is true if it may have old content.
func (f *file) allocate(size int) (on *volume, p place, used bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.on == nil {
		opened, err := f.open(f.dir)
		if err != nil {
			return nil, place{}, false, describe(f.dir, err)
		}
		f.on = newVolume(opened)
	}
	v, n := f.on, int64(1)<<bits.Len(uint(size-1))
	v.users++
	f.given = max(f.given+1, 1)
	p = place{Size: int(n), Serial: f.given}
	ok := false
	if p.At, ok = pop(v.free, n); ok {
		v.bytes -= n
		return v, p, true, nil
	}
	if p.At, ok = pop(v.holes, n); !ok {
		p.At = v.end
		v.end += n
	}
	return v, p, false, nil
}

func pop(extents map[int64][]int64, size int64) (at int64, ok bool) {
	list := extents[size]
	if len(list) == 0 {
		return 0, false
	}
	extents[size] = list[:len(list)-1]
	return list[len(list)-1], true
}

// reopen opens an earlier process's file with the given extents allocated. The gaps are free.
func (f *file) reopen(name string, taken []place) error {
	opened, err := os.OpenFile(filepath.Join(f.dir, name), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	v := newVolume(osFile{opened})
	slices.SortFunc(taken, func(a, b place) int { return cmp.Compare(a.At, b.At) })
	for _, p := range taken {
		if p.At < v.end { // overlapping images, left by a power loss
			return errors.Join(errDamaged, opened.Close())
		}
		for v.end < p.At {
			n := min(int64(1)<<(bits.Len64(uint64(p.At-v.end))-1), maxExtentBytes)
			v.free[n] = append(v.free[n], v.end)
			v.bytes, v.end = v.bytes+n, v.end+n
		}
		v.end += int64(p.Size)
	}
	if err := opened.Truncate(v.end); err != nil {
		return errors.Join(err, opened.Close())
	}
	v.users, f.on = len(taken), v
	return nil
}

// hold adds a reference to each allocated extent, and returns their volume.
func (f *file) hold(taken []place) *volume {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range taken {
		f.on.holds[p.At]++
	}
	return f.on
}

// give releases a reference to an extent. Releasing the last extent removes the file.
func (f *file) give(p place) {
	f.mu.Lock()
	v, n := f.on, int64(p.Size)
	if v.holds[p.At] > 0 {
		v.holds[p.At]--
		f.mu.Unlock()
		return
	}
	delete(v.holds, p.At)
	v.users--
	last := v.users == 0
	if last {
		f.on = nil
	} else {
		v.free[n] = append(v.free[n], p.At)
		if v.bytes += n; v.bytes > f.spare && !v.trimming {
			v.trimming = true
			v.trimmer.Go(func() { f.trim(v, f.spare) })
		}
	}
	f.mu.Unlock()
	if !last {
		return
	}
	v.trimmer.Wait()
	if err := errors.Join(v.Close(), os.Remove(v.Name())); err != nil {
		f.log.Warn("cannot remove state file", "err", err)
	}
}

// trim discards free extents until at most spare bytes remain.
func (f *file) trim(v *volume, spare int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for size := range v.free {
		for f.on == v && v.bytes > spare {
			at, ok := pop(v.free, size)
			if !ok {
				break
			}
			v.bytes -= size
			f.mu.Unlock()
			v.Discard(at, size)
			f.mu.Lock()
			v.holes[size] = append(v.holes[size], at)
		}
	}
	v.trimming = false
}

func (v *volume) write(b []byte, at int64) error {
	if _, err := v.WriteAt(b, at); err != nil {
		return describe(v.Name(), err)
	}
	return nil
}

func (v *volume) read(b []byte, at int64) error {
	if _, err := v.ReadAt(b, at); err != nil {
		return describe(v.Name(), err)
	}
	return nil
}

// describe wraps err in ErrDisk, with advice for the operator.
func describe(name string, err error) error {
	switch {
	case full(err):
		return fmt.Errorf("%w: the disk of %s is full: free some space, or use the memory backend: %w", ErrDisk, name, err)
	case errors.Is(err, errDamaged), errors.Is(err, io.EOF):
		return fmt.Errorf("%w: %s is corrupt; check the disk: %w", ErrDisk, name, err)
	}
	return fmt.Errorf("%w: %s: %w", ErrDisk, name, err)
}

func full(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

type osFile struct{ *os.File }

func create(dir string) (storage, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(dir, "")
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}
