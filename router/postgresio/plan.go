package postgresio

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/weir-run/weir/router"
)

// maxRewrites is how often a transaction writes one row before it skips replaced writes that the
// database might have refused. Each write is slower than the last, because no version can be pruned.
const maxRewrites = 100

// write is a row with what determines its order.
type write struct {
	*row
	target  int // writes with the same target must stay in order; below the number of writes
	version int64
	class   int32 // index in the classes of all writes
	repeats bool  // the previous write of its target has the same shape
	skip    bool
}

// plan groups rows into statements that have the same result as writing each function key's rows
// one by one.
func (s *rowSet) plan(ctx context.Context, conn session, rows []*row) ([][]*row, error) {
	first := rows[0].shape
	if first.operation == insert && !first.alone && !slices.ContainsFunc(rows, func(r *row) bool { return r.shape != first }) {
		return [][]*row{rows}, nil
	}
	var classes []class
	writes := make([]write, len(rows))
	for i, r := range rows {
		c := slices.Index(classes, r.shape.class)
		if c < 0 {
			c, classes = len(classes), append(classes, r.shape.class)
		}
		writes[i].row, writes[i].class = r, int32(c)
	}
	s.findTargets(writes)
	for _, d := range s.decodings {
		if err := s.compareValues(ctx, conn, d.table, writes); err != nil {
			return nil, err
		}
	}
	markReplaced(writes, classes)
	groups := group(writes, newOrdering(classes))
	for _, g := range groups {
		// Lanes that lock rows in the same order do not deadlock.
		if c := g[0].shape.class; c.operation != insert && !c.mustPrecede(c) {
			s.sortByKey(g)
		}
	}
	return groups, nil
}

// compareValues sets the versions of a table's writes, and corrects their targets if equal keys can
// have different text.
func (s *rowSet) compareValues(ctx context.Context, conn session, t *table, writes []write) (err error) {
	canonical := !slices.ContainsFunc(t.key, func(c *column) bool { return !c.canonical })
	if canonical && t.version == nil || t.generatedKey() {
		return nil
	}
	rows, at := make([]*row, 0, len(writes)), make([]int, 0, len(writes))
	for i, w := range writes {
		if w.shape.table == t {
			rows, at = append(rows, w.row), append(at, i)
		}
	}
	if len(rows) == 0 {
		return nil
	}
	if !canonical {
		err = s.rank(ctx, conn, rows, t.key, func(i, rank int) { writes[at[i]].target = at[rank] })
	}
	switch {
	case t.version == nil || err != nil:
	case t.version.bits > 0 && !t.version.Array:
		for i, r := range rows {
			writes[at[i]].version, _ = strconv.ParseInt(string(s.value(r, t.version)), 10, 64) // a tombstone has none
		}
	default:
		err = s.rank(ctx, conn, rows, []*column{t.version}, func(i, rank int) { writes[at[i]].version = int64(rank) })
	}
	return err
}

func (r *row) parse() (record router.EgressRecord) {
	_, _ = router.ParseEgress(r.record, &record) // it has been parsed before
	return record
}

// rank asks the database for the order of values that only it can compare, such as citext.
func (s *rowSet) rank(ctx context.Context, conn session, rows []*row, columns []*column, set func(i, rank int)) error {
	order := list(columns, ", ", func(c *column) string { return c.Quoted + c.Collate })
	// No table can have a column named ctid.
	text := fmt.Sprintf("SELECT dense_rank() OVER (ORDER BY %s) - 1 FROM (%s, generate_series(1, %d) ctid) v ORDER BY ctid", order, source(columns), len(rows))
	ranks, err := conn.query(ctx, undo, sql(text, s.arrays(rows, columns)...))
	if err != nil || len(ranks) != len(rows) {
		return cmp.Or(err, errResponse)
	}
	for i := range ranks {
		rank, err := strconv.Atoi(string(ranks[i][0]))
		if err != nil || rank < 0 || rank >= len(rows) {
			return errResponse
		}
		set(i, rank)
	}
	return nil
}

// skipping is which replaced writes of a class may be skipped.
type skipping byte

const (
	skipNone  skipping = iota
	skipInner          // other rows depend on the row's existence, so the first write of a run stays
	skipAny
)

func (c class) skipping(all []class) skipping {
	t, result := c.table, skipAny
	if c.operation == insert || t.generatedKey() || (t.Triggers || t.changesReferences) && !t.skipReplaced {
		return skipNone
	}
	for _, other := range all {
		u := other.table
		switch {
		case u != t && u.Root == t.Root && !t.skipReplaced:
			return skipNone
		case (t.Depth > 1 || t.Cyclic) && u.Depth <= t.Depth && (other.operation == remove && u.Cascades && (u != t || t.Cyclic) || u != t && u.changesReferences):
			return skipNone // its values decide whether a cascade reaches the row
		case len(t.ForeignKeys) > 0, u != t && (u.Root == t.Root || other.opaque()):
			result = skipInner
		}
	}
	return result
}

// markReplaced marks writes that a later one with the same columns replaces. If that one is refused,
// the writer plans smaller ranges, so the earlier write is not lost.
func markReplaced(writes []write, classes []class) {
	rules := make([]skipping, len(classes))
	for i, c := range classes {
		rules[i] = c.skipping(classes)
	}
	if slices.Contains(rules, skipInner) {
		previous := make([]*shape, len(writes)) // by target
		for i := range writes {
			w := &writes[i]
			w.repeats, previous[w.target] = previous[w.target] == w.shape, w.shape
		}
	}
	type targetShape struct {
		target int
		shape  *shape
	}
	later := make([]struct{ next, count int32 }, len(writes)) // the kept writes of each target
	hot := map[targetShape]bool{}
	for i := len(writes) - 1; i >= 0; i-- {
		w := &writes[i]
		kept := &later[w.target]
		next := &writes[kept.next]
		replaced := kept.count > 0 && next.shape == w.shape && next.version >= w.version
		switch t, rule := w.shape.table, rules[w.class]; {
		case rule == skipNone:
		case rule == skipInner:
			w.skip = replaced && w.repeats && (kept.count >= maxRewrites || t.skipReplaced)
		case kept.count < maxRewrites && !t.skipReplaced:
			w.skip = replaced && w.shape.infallible
		default:
			w.skip = replaced || t.version == nil && hot[targetShape{w.target, w.shape}]
			hot[targetShape{w.target, w.shape}] = true
		}
		if !w.skip {
			kept.next, kept.count = int32(i), kept.count+1
		}
	}
}

// group puts each write in the first group of its shape after the previous write of its target, and
// after those that order requires. order may be nil.
func group(writes []write, order *ordering) (groups [][]*row) {
	earliest := make([]int, len(writes)) // by target
	byShape := map[*shape][]int{}
	for _, w := range writes {
		if w.skip {
			continue
		}
		var after, offset int
		if order != nil {
			after, offset = order.earliest(&w)
		}
		candidates := byShape[w.shape]
		i, _ := slices.BinarySearch(candidates, max(after, earliest[w.target]))
		if i == len(candidates) {
			candidates = append(candidates, len(groups))
			byShape[w.shape], groups = candidates, append(groups, nil)
		}
		g := candidates[i]
		if order != nil {
			order.record(&w, g, offset)
		}
		if groups[g], earliest[w.target] = append(groups[g], w.row), g; w.shape.operation != insert {
			earliest[w.target]++ // a statement can change a row only once
		}
	}
	return groups
}
