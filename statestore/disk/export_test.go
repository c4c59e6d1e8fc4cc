package disk

// Storage lets tests inject faults.
type Storage = storage

// Squeeze sets the memory limit, and removes each backend's minimum.
func (s *Space) Squeeze(bytes int64) { s.shared.limit, s.shared.least = bytes, 0 }

// KeepNoRoom makes the file discard all free extents.
func (s *Space) KeepNoRoom() { s.file.spare = 0 }

// OnDisk wraps every file that is created from now on.
func (s *Space) OnDisk(wrap func(Storage) Storage) {
	s.file.open = func(dir string) (storage, error) {
		file, err := create(dir)
		if err != nil {
			return nil, err
		}
		return wrap(file), nil
	}
}

// Used returns the memory of entries and indexes.
func (s *Space) Used() int64 { return s.shared.used.Load() + s.shared.index.Load() }

// Mapped returns the memory that the backend's pool has mapped.
func (b *Backend) Mapped() int { return len(b.account.pool.regions) * regionBytes }

// Jobs returns the number of jobs with reserved memory.
func (s *Space) Jobs() int { return len(s.pools) }

// Extents returns the total size of the key groups' extents.
func (b *Backend) Extents() (bytes int64) {
	for _, t := range b.tables {
		if t != nil {
			bytes += t.taken
		}
	}
	return bytes
}

// Reboot makes new images appear to be from an earlier boot.
func (s *Space) Reboot() { s.shelf.boot = "another" }

// AwaitImages waits until the committed images are written.
func (b *Backend) AwaitImages() { b.keeper.writer.Wait() }
