package disk

// cleanedPart is the bytes cleaned per byte written. At most half are live, so 2 or more are freed.
const cleanedPart = 4

// clean frees disk space if more than half of a key group's log is garbage. Like a log-structured
// file system (Rosenblum and Ousterhout, 1992), it moves live records out of the emptiest extent,
// one window at a time. Disk usage is thus at most twice the live data, plus a few extents.
func (m *mover) clean(t *table, written int) error {
	for left := cleanedPart * written; left > 0; left -= len(m.in) {
		if more, err := m.cleanWindow(t); !more || err != nil {
			return err
		}
	}
	return nil
}

func (m *mover) cleanWindow(t *table) (more bool, err error) {
	at, ok := t.cleaned, true
	if at.offset == 0 || !t.has(at) {
		if at, ok = t.emptiest(); !ok {
			return false, nil
		}
	}
	next, err := m.walk(t, at, func(p packed, ref uint32) error { return m.rescue(t, p, ref) })
	t.cleaned = next
	if err != nil {
		return false, err
	}
	return true, m.flush()
}

// emptiest returns the extent to clean, if any needs it.
func (l *log) emptiest() (spot, bool) {
	if l.written <= 2*l.live {
		return spot{}, false
	}
	found := -1
	for i := range l.extents {
		x := &l.extents[i]
		if x.Size == 0 || i == l.writing || 2*x.Live > x.End {
			continue
		}
		if found < 0 || x.Live*l.extents[found].End < l.extents[found].Live*x.End {
			found = i
		}
	}
	if found < 0 {
		return spot{}, false
	}
	return spot{number: found, serial: l.extents[found].Serial}, true
}

// rescue moves a live record to the end of the log. If the entry is also in memory, it drops the
// record instead, and the entry is written again when evicted.
func (m *mover) rescue(t *table, p packed, ref uint32) error {
	tag := t.tag(p.state(), p.key())
	if at := t.index.find(tag, ref); at >= 0 {
		to, err := m.store(t, p)
		if err != nil {
			return err
		}
		t.slots[at] = slotOf(tag, to)
		t.release(ref, recordBytes(p))
	} else if q, _ := t.lookup(tag, p.state(), p.key()); q != nil && q.has(flagStored) && q.tail() == ref {
		t.detach(q)
	}
	return nil
}
