package disk

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// shelf keeps each key group's latest image for its next owner, in this process or the next.
type shelf struct {
	file *file
	boot string
	log  *slog.Logger

	mu     sync.Mutex // guards what follows; acquired before file.mu
	images map[groupOf]*shelved
	users  map[*Backend]bool // open backends that follow a job
}

type groupOf struct {
	job   string
	group functions.KeyGroup
}

type shelved struct {
	*image
	unused int // consecutive sweeps in which no task had its key group
}

// open adopts an earlier process's images and removes all other files. It keeps the directory,
// which may be a mount point or a symbolic link.
func (s *shelf) open() error {
	s.images, s.users = map[groupOf]*shelved{}, map[*Backend]bool{}
	left, err := os.ReadDir(s.file.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, entry := range left {
		if !strings.HasSuffix(entry.Name(), imageSuffix) {
			continue
		}
		m, err := readImage(filepath.Join(s.file.dir, entry.Name()))
		if err != nil || m.Boot != s.boot {
			continue // if the process died while writing it, the previous image remains
		}
		if other := s.images[groupOf{m.Job, m.Group}]; other == nil || other.Point.Checkpoint < m.Point.Checkpoint {
			s.images[groupOf{m.Job, m.Group}] = &shelved{image: m}
		}
	}
	stays, err := s.reopen()
	if err != nil {
		s.log.Warn("local state from the previous process is unusable; restoring from checkpoints", "err", err)
		clear(s.images)
	}
	for _, entry := range left {
		if stays[entry.Name()] {
			continue
		}
		if err := os.RemoveAll(filepath.Join(s.file.dir, entry.Name())); err != nil {
			return err
		}
	}
	return nil
}

// reopen reallocates the images' extents, and returns the names of the files in use.
func (s *shelf) reopen() (names map[string]bool, err error) {
	names = map[string]bool{}
	volume, taken := "", []place(nil)
	for _, m := range s.images {
		names[filepath.Base(m.path)] = true
		if m.Volume == "" {
			continue
		}
		if volume != "" && volume != m.Volume {
			return nil, errDamaged
		}
		volume, taken = m.Volume, append(taken, m.places()...)
	}
	if volume == "" {
		return names, nil
	}
	if err := s.file.reopen(volume, taken); err != nil {
		return nil, err
	}
	names[volume] = true
	return names, nil
}

// point returns the point of a key group's image, or zero if it has none.
func (s *shelf) point(of groupOf) statestore.Point {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.images[of]; m != nil {
		return m.Point
	}
	return statestore.Point{}
}

// lend returns a key group's image, if any, and its volume. It adds a reference to the extents.
func (s *shelf) lend(of groupOf) (*image, *volume) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.images[of]
	if m == nil {
		return nil, nil
	}
	return m.image, s.file.hold(m.places())
}

// put replaces a key group's image with m, which is already written, or nil.
func (s *shelf) put(of groupOf, m *image) {
	s.mu.Lock()
	before := s.images[of]
	if delete(s.images, of); m != nil {
		s.images[of] = &shelved{image: m}
	}
	s.mu.Unlock()
	if before != nil {
		s.discard(before.image)
	}
}

// drop removes the images that gone selects. It calls gone with the mutex held.
func (s *shelf) drop(gone func(*shelved) bool) {
	var dropped []*image
	s.mu.Lock()
	for of, m := range s.images {
		if gone(m) {
			dropped = append(dropped, m.image)
			delete(s.images, of)
		}
	}
	s.mu.Unlock()
	for _, m := range dropped {
		s.discard(m)
	}
}

// discard removes an image that is off the shelf: first its file, then its extents.
func (s *shelf) discard(m *image) {
	if m.path != "" {
		if err := os.Remove(m.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.log.Warn("cannot remove state file", "err", err)
		}
	}
	for _, p := range m.places() {
		s.file.give(p)
	}
}

func (s *shelf) use(b *Backend, open bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if open {
		s.users[b] = true
	} else {
		delete(s.users, b)
	}
}

// sweep drops the images that have had no task for after consecutive sweeps.
func (s *shelf) sweep(after int) {
	s.drop(func(m *shelved) bool {
		for b := range s.users {
			if b.keeper.has(m.image) {
				m.unused = 0
				return false
			}
		}
		m.unused++
		return m.unused >= after
	})
}
