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
	skip    bool
}

// plan groups rows into statements that have the same result as writing them one by one.
func (s *rowSet) plan(ctx context.Context, conn session, rows []*row) ([][]*row, error) {
	first := rows[0].shape
	if first.operation == insert && !slices.ContainsFunc(rows, func(r *row) bool { return r.shape != first }) {
		return [][]*row{rows}, nil
	}
	t, writes := s.table, make([]write, len(rows))
	for i, r := range rows {
		writes[i].row = r
	}
	if t.generatedKey() { // any two rows may have the same key
		return group(writes), nil
	}
	var err error
	if slices.ContainsFunc(t.key, func(c *column) bool { return !c.canonical }) {
		err = s.rank(ctx, conn, rows, t.key, func(i, rank int) { writes[i].target = rank })
	} else {
		s.findTargets(writes)
	}
	switch {
	case t.version == nil || err != nil:
	case t.version.bits > 0 && !t.version.Array:
		for i, r := range rows {
			writes[i].version, _ = strconv.ParseInt(string(s.value(r, t.version)), 10, 64) // a tombstone has none
		}
	default:
		err = s.rank(ctx, conn, rows, []*column{t.version}, func(i, rank int) { writes[i].version = int64(rank) })
	}
	if err != nil {
		return nil, err
	}
	if !t.Triggers || t.skipReplaced {
		t.markReplaced(writes)
	}
	groups := group(writes)
	for _, g := range groups {
		// Lanes that lock rows in the same order do not deadlock. A trigger may depend on the order.
		if g[0].shape.operation != insert && !t.Triggers {
			s.sortByKey(g)
		}
	}
	return groups, nil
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

// markReplaced marks writes that a later one with the same columns replaces. If that one is refused,
// the writer plans smaller ranges, so the earlier write is not lost.
func (t *table) markReplaced(writes []write) {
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
		switch {
		case w.shape.operation == insert:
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

// group puts each write in the first group of its shape after the previous write of its target.
func group(writes []write) (groups [][]*row) {
	earliest := make([]int, len(writes)) // by target
	byShape := map[*shape][]int{}
	for _, w := range writes {
		if w.skip {
			continue
		}
		candidates := byShape[w.shape]
		i, _ := slices.BinarySearch(candidates, earliest[w.target])
		if i == len(candidates) {
			candidates = append(candidates, len(groups))
			byShape[w.shape], groups = candidates, append(groups, nil)
		}
		g := candidates[i]
		if groups[g], earliest[w.target] = append(groups[g], w.row), g; w.shape.operation != insert {
			earliest[w.target]++ // a statement can change a row only once
		}
	}
	return groups
}
