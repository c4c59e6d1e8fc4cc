package memory

import "math"

// RestartMarks makes every table's marks wrap at the next epoch, as after 4 GiB of deltas.
func (b *Backend) RestartMarks() {
	for _, t := range b.tables {
		if t != nil {
			t.base = math.MaxUint32 - 64
		}
	}
}

// Reseeded counts the tables that hash with a seed of their own.
func (b *Backend) Reseeded() (n int) {
	for _, t := range b.tables {
		if t != nil && t.seed != nil {
			n++
		}
	}
	return n
}

// Mapped is the memory of the backend's own arena, also after Close.
func (b *Backend) Mapped() int64 {
	b.arena.mu.Lock()
	defer b.arena.mu.Unlock()
	return b.arena.mapped
}

// Taken returns the memory allocated to tables, without unused mappings.
func (b *Backend) Taken() (bytes int) {
	for _, t := range b.tables {
		if t != nil {
			for block := range t.blocks {
				bytes += cap(block)
			}
		}
	}
	return bytes
}
