package postgresio

import (
	"context"
	"fmt"
	"slices"
)

// refuseRacingDeletes refuses a tombstone that cascades to another table of the job, if its row is
// written again. That table's egress may already have committed the children of the new row.
func (s *rowSet) refuseRacingDeletes() {
	if s.table.CascadesTo == "" {
		return
	}
	deletes := map[string][]*row{}
	var key []byte
	for i := range s.rows {
		r := &s.rows[i]
		if r.cause != nil {
			continue
		}
		if key = s.appendKey(key[:0], r); r.shape.operation == remove {
			deletes[string(key)] = append(deletes[string(key)], r)
			continue
		}
		for _, earlier := range deletes[string(key)] {
			earlier.cause = fmt.Errorf("the row was not deleted, because it is written again and the delete could cascade to newer rows of %s; "+
				"write tombstones for the old rows of that table instead, and do not redrive this one", s.table.CascadesTo)
		}
		delete(deletes, string(key))
	}
}

// planAroundDeletes is plan, but moves no write past a delete that may cascade within the table.
func (s *rowSet) planAroundDeletes(ctx context.Context, conn session, rows []*row) (groups [][]*row, _ error) {
	if !s.table.CascadesToSelf {
		return s.plan(ctx, conn, rows)
	}
	for len(rows) > 0 {
		deletes := rows[0].shape.operation == remove
		n := slices.IndexFunc(rows, func(r *row) bool { return (r.shape.operation == remove) != deletes })
		if n < 0 {
			n = len(rows)
		}
		run, err := s.plan(ctx, conn, rows[:n])
		if err != nil {
			return nil, err
		}
		groups, rows = append(groups, run...), rows[n:]
	}
	return groups, nil
}
