package memory

// Compact releases the memory of replaced and deleted entries. Writes do that by themselves, so it
// is only for a backend that keeps loading deltas and is never written.
func (b *Backend) Compact() error {
	for _, t := range b.tables {
		if t == nil {
			continue
		}
		if err := t.compact(); err != nil {
			return err
		}
		if t.timers != nil {
			if err := t.timers.compact(t.arena, busyParts); err != nil {
				return err
			}
		}
	}
	return nil
}
