package postgresio

import "slices"

// class is an operation on a table. The schema determines which classes of one function key's
// writes must keep their order. Writes to the same row always do.
type class struct {
	table *table
	operation
}

// mustPrecede reports whether a write of class a can affect a later write of class b to another row.
func (a class) mustPrecede(b class) bool {
	x, y := a.table, b.table
	switch {
	case a.opaque() || b.opaque():
		return true
	case x == y:
		appends := a.operation == insert || b.operation == insert
		return x.rowsInteract || appends && len(x.key) > 0
	case x.Root == y.Root:
		return true
	case a.operation == remove || b.operation == remove: // a cascade can pass through any tables
		return len(x.ForeignKeys) > 0 && len(y.ForeignKeys) > 0
	}
	return y.references(x)
}

// opaque reports whether a write may read or change any row of any table.
func (c class) opaque() bool {
	t := c.table
	return t.Triggers || t.Rules || t.RowSecurity || c.operation == upsert && t.changesReferences || c.operation == remove && t.CascadesToTriggers
}

func (t *table) references(parent *table) bool {
	return slices.ContainsFunc(t.ForeignKeys, func(k foreignKey) bool { return k.Child == t.Root && k.Parent == parent.Root })
}

// ordering tracks the groups in which each function key has written each class.
type ordering struct {
	before  [][]int // by class, those that must precede it
	parents [][]int // those of them that also precede the writes of other keys, which saves retries
	offsets map[uint32]int
	latest  []int32 // for all keys and then at each offset: by class, the last group plus 1
}

// newOrdering returns nil if all writes to different rows are independent.
func newOrdering(classes []class) *ordering {
	n, needed := len(classes), false
	o := &ordering{make([][]int, n), make([][]int, n), map[uint32]int{}, make([]int32, n)}
	for j, b := range classes {
		for i, a := range classes {
			if a.mustPrecede(b) {
				o.before[j], needed = append(o.before[j], i), true
			}
			if a.operation != remove && b.operation != remove && b.table.references(a.table) {
				o.parents[j] = append(o.parents[j], i)
			}
		}
	}
	if !needed {
		return nil
	}
	return o
}

// earliest returns the first group that a write may join, and the offset of its function key.
func (o *ordering) earliest(w *write) (group, offset int) {
	if offset = o.offsets[w.source]; offset == 0 {
		offset = len(o.latest)
		o.offsets[w.source], o.latest = offset, append(o.latest, make([]int32, len(o.before))...)
	}
	for _, c := range o.before[w.class] {
		group = max(group, int(o.latest[offset+c])-1)
	}
	for _, c := range o.parents[w.class] {
		group = max(group, int(o.latest[c])-1)
	}
	if w.shape.alone && w.source != 0 {
		group = max(group, int(o.latest[offset+int(w.class)]))
	}
	return group, offset
}

func (o *ordering) record(w *write, group, offset int) {
	for _, i := range [...]int{int(w.class), offset + int(w.class)} {
		o.latest[i] = max(o.latest[i], int32(group+1))
	}
}

// parentsFirst sorts each run of upserts so that referenced tables come first, and each run of
// deletes so that they come last. joins reports whether two adjacent rows may be in one run.
func parentsFirst(rows []*row, joins func(a, b *row) bool) {
	rank := func(r *row) int {
		if r.shape.operation == remove {
			return -r.shape.table.Depth
		}
		return r.shape.table.Depth
	}
	for len(rows) > 0 {
		n := 1
		for n < len(rows) && (rank(rows[0]) < 0) == (rank(rows[n]) < 0) && joins(rows[n-1], rows[n]) {
			n++
		}
		slices.SortStableFunc(rows[:n], func(a, b *row) int { return rank(a) - rank(b) })
		rows = rows[n:]
	}
}

// commute reports whether two rows are from one invocation, and only a foreign key's check could
// notice if parentsFirst swapped them.
func commute(a, b *row) bool {
	return a.invocation == b.invocation && !a.shape.spreads() && !b.shape.spreads()
}

// spreads reports whether a write may reach other rows than its own.
func (c class) spreads() bool { return c.opaque() || c.operation == remove && c.table.Cascades }
