package disk

// Storage is what tests put faults into.
type Storage = storage

// Squeeze leaves so many bytes of memory for entries; a backend keeps nothing beyond.
func (s *Space) Squeeze(bytes int64) { s.shared.limit, s.shared.least = bytes, 0 }

// KeepNoRoom has all room on disk that is free given back.
func (s *Space) KeepNoRoom() { s.file.spare = 0 }

// OnDisk has the file go through wrap, from the next time on that it is made.
func (s *Space) OnDisk(wrap func(Storage) Storage) {
	s.file.open = func(dir string) (storage, error) {
		file, err := create(dir)
		if err != nil {
			return nil, err
		}
		return wrap(file), nil
	}
}

// Used is the memory that entries take, with where they are.
func (s *Space) Used() int64 { return s.shared.used.Load() + s.shared.index.Load() }

// Mapped is what the job of a backend has of the system's memory.
func (b *Backend) Mapped() int { return len(b.account.pool.regions) * regionBytes }

// Jobs is how many have memory in slots.
func (s *Space) Jobs() int { return len(s.pools) }

// Extents is the sum of what key groups have of the file.
func (b *Backend) Extents() (bytes int64) {
	for _, t := range b.tables {
		if t != nil {
			bytes += t.taken
		}
	}
	return bytes
}

// Reboot has images be of another run of the machine than the next process is.
func (s *Space) Reboot() { s.shelf.boot = "another" }

// AwaitImages returns when those that were committed are written.
func (b *Backend) AwaitImages() { b.keeper.writer.Wait() }
