package checkpoint

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	// sparePrefix starts the name of a deleted file that is kept for reuse.
	sparePrefix = tempPrefix + "spare-"
	// maxSpareBytes limits a spare. Larger files are rare, and their data outweighs the inode.
	maxSpareBytes = 1 << 20
	// maxSpares allows for a few jobs, whose sweeps each delete 64 manifests and 64 snapshots.
	maxSpares = 256
	// maxSparesBytes limits the spares' total size. It fits 256 snapshots of small epochs.
	maxSparesBytes = 32 << 20
	// A spare is stale after spareStale calls of take, as its directory is no longer written.
	spareStale = 4 * maxSpares
)

// spares are deleted files that are kept to be overwritten. Allocating and freeing an inode is a
// third of a small file's CPU cost, syncs included; see BenchmarkDirectoryRecycle. A spare stays in
// its directory, so the directory sync of every Create also makes the deletion durable, and the
// rename does not block renames elsewhere.
//
// A spare may be overwritten only if:
//   - It has no reader. Readers are counted by path before they open a file, and a file that is
//     open when deleted is removed instead.
//   - Its deletion is durable. Otherwise, a power loss could bring back its name with another
//     file's content. It is "ripe" after a sync of its directory that began after the deletion.
type spares struct {
	mu      sync.Mutex // guards what follows; never held during a system call
	on      bool
	open    map[string]int // readers by path
	waiting []spare        // the oldest first
	bytes   int64          // total size of waiting
	named   uint64         // names generated
	added   uint64         // spares added
	taken   uint64         // calls of take
}

type spare struct {
	dir   string
	path  string
	size  int64
	order uint64 // value of added when it was added
	since uint64 // value of taken when it was added
	ripe  bool
}

// Recycle makes Delete keep small files for Create to overwrite. Call it before any other method,
// and only with exclusive use of the directory until Close: other users could see files change, or
// take the same spares. A lock here could not exclude readers, so cmd/weir locks the whole data
// directory. Recycle removes all temporary files, however recent. Recycling needs Linux's
// RENAME_NOREPLACE, and stays off without it.
func (d *DirectoryStorage) Recycle() error {
	if err := d.sweepTemps(time.Now().Add(tempAge)); err != nil {
		return fmt.Errorf("reuse files in checkpoint directory: %w", err)
	}
	on, err := canRecycle(d.root)
	if err != nil {
		return fmt.Errorf("reuse files in checkpoint directory: %w", err)
	}
	d.spares.mu.Lock()
	defer d.spares.mu.Unlock()
	d.spares.on = on
	return nil
}

// Close stops recycling and removes the spares. It is only needed after Recycle.
func (d *DirectoryStorage) Close() error {
	d.spares.end()
	return d.discard()
}

func (d *DirectoryStorage) discard() error {
	var errs []error
	for _, s := range d.spares.empty() {
		errs = append(errs, ignoreMissing(os.Remove(s.path)))
	}
	return errors.Join(errs...)
}

// recycle deletes a file by making it a spare. If done is false, the caller must remove it.
func (d *DirectoryStorage) recycle(path string) (done bool, err error) {
	if !d.spares.wants(path, 0) {
		return false, nil
	}
	stat, err := os.Lstat(path)
	if err != nil || !stat.Mode().IsRegular() || !d.spares.wants(path, stat.Size()) {
		return false, nil // the removal will report any error
	}
	s := spare{dir: filepath.Dir(path), size: stat.Size()}
	s.path = filepath.Join(s.dir, d.spares.name())
	if err := os.Rename(path, s.path); err != nil {
		return false, nil
	}
	return true, d.keep(path, s)
}

// keep adds the spare that was at path. It removes a rejected spare, or an evicted stale one.
func (d *DirectoryStorage) keep(path string, s spare) error {
	surplus, ok := d.spares.add(path, s)
	if !ok {
		surplus = s.path
	}
	if surplus == "" {
		return nil
	}
	return ignoreMissing(os.Remove(surplus))
}

// opening counts a reader before the open, so that a deletion either sees it or precedes it.
func (s *spares) opening(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = map[string]int{}
	}
	s.open[path]++
}

func (s *spares) closed(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[path]--; s.open[path] == 0 {
		delete(s.open, path)
	}
}

func (s *spares) name() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.named++
	return sparePrefix + strconv.FormatUint(s.named, 10)
}

// wants reports whether a file may become a spare.
func (s *spares) wants(path string, size int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fits(path, size)
}

func (s *spares) fits(path string, size int64) bool {
	if !s.on || s.open[path] > 0 || size > maxSpareBytes {
		return false
	}
	count, bytes := len(s.waiting), s.bytes+size
	if s.stale() {
		count, bytes = count-1, bytes-s.waiting[0].size
	}
	return count < maxSpares && bytes <= maxSparesBytes
}

func (s *spares) stale() bool { return len(s.waiting) > 0 && s.taken-s.waiting[0].since > spareStale }

// add registers the spare that was at path. It fails if path has been opened meanwhile, or there is
// no room. It returns the path of an evicted stale spare, which the caller must remove.
func (s *spares) add(path string, fresh spare) (stale string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.fits(path, fresh.size) {
		return "", false
	}
	if s.stale() {
		stale = s.waiting[0].path
		s.drop(0)
	}
	s.added++
	fresh.order, fresh.since = s.added, s.taken
	s.waiting = append(s.waiting, fresh)
	s.bytes += fresh.size
	return stale, true
}

// take removes a ripe spare of dir from the list and returns its path, or "" if there is none.
func (s *spares) take(dir string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken++
	i := slices.IndexFunc(s.waiting, func(w spare) bool { return w.ripe && w.dir == dir })
	if i < 0 {
		return ""
	}
	path := s.waiting[i].path
	s.drop(i)
	return path
}

func (s *spares) drop(i int) {
	s.bytes -= s.waiting[i].size
	s.waiting = slices.Delete(s.waiting, i, i+1)
}

// last returns the newest spare's order. A directory sync that starts now ripens spares up to it.
func (s *spares) last() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.added
}

func (s *spares) ripen(dir string, last uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.waiting {
		if w := &s.waiting[i]; !w.ripe && w.order <= last && w.dir == dir {
			w.ripe = true
		}
	}
}

func (s *spares) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.on = false
}

func (s *spares) empty() []spare {
	s.mu.Lock()
	defer s.mu.Unlock()
	waiting := s.waiting
	s.waiting, s.bytes = nil, 0
	return waiting
}
