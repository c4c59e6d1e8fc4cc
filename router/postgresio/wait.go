package postgresio

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// origin is where a row comes from.
type origin struct {
	source     uint32 // a hash of the function key
	invocation uint32 // counted from the start of the outbox
}

// tails is a part of an outbox: for each source, an invocation and all later ones.
type tails map[uint32]uint32

func (t tails) has(o origin) bool {
	first, ok := t[o.source]
	return ok && o.invocation >= first
}

func (t tails) add(o origin) {
	if !t.has(o) {
		t[o.source] = o.invocation
	}
}

// String returns the stored form.
func (t tails) String() string {
	if len(t) == 0 {
		return ""
	}
	text, _ := json.Marshal(t) // integers cannot fail
	return string(text)
}

// waiter handles rows that violate a foreign key which another function key may yet satisfy. Two
// lanes can each have the other's parents, so neither may wait with its whole outbox. The waiter
// holds back such an invocation and the later ones of its key, and the writer commits the rest.
type waiter struct {
	held      tails           // left out of the next commit
	reordered map[uint32]bool // sources that write a related row after the row that needs it
	violation error           // the latest, or nil
	limit     time.Duration   // foreignKeyWait for it
	stalled   time.Time       // since when everything that remains is held
	expired   bool
}

// awaits reports whether a refused row gets another try.
func (w *waiter) awaits(r *row) bool {
	return !w.expired && r.cause != nil && r.shape.mayWait() && hasState(r.cause, foreignKeyViolation, restrictViolation)
}

// mayWait reports whether a write can depend on one to another table of the job.
func (c class) mayWait() bool {
	t := c.table
	return t.foreignKeyWait > 0 && slices.ContainsFunc(t.ForeignKeys, func(k foreignKey) bool {
		return k.InJob && (k.Child == t.Root || c.operation == remove || c.opaque())
	})
}

// review inspects rows after they were tried. It returns errAgain if any gets another try.
func (w *waiter) review(rows []*row) error {
	i := slices.IndexFunc(rows, w.awaits)
	if i < 0 {
		return nil
	}
	// Finding each violation is slow. The first time, it is usually enough to commit the parents.
	first := w.violation == nil
	w.violation, w.limit = rows[i].cause, rows[i].shape.table.foreignKeyWait
	if !first && w.findReversed(rows) {
		return errAgain
	}
	for _, r := range rows {
		if first && r.shape.mayWait() || w.awaits(r) {
			w.held.add(r.origin)
		}
	}
	return errAgain
}

// findReversed adds to reordered, and reports whether it has.
func (w *waiter) findReversed(rows []*row) (found bool) {
	type need struct {
		source, table uint32
		deleted       bool
	}
	needs := map[need]bool{}
	for _, r := range rows {
		t, deletes := r.shape.table, r.shape.operation == remove
		if needs[need{r.source, t.Root, deletes}] && !w.reordered[r.source] {
			w.reordered[r.source], found = true, true
		}
		e, refused := errors.AsType[*pgconn.PgError](r.cause)
		for _, k := range t.ForeignKeys {
			switch {
			case !refused || k.Name != e.ConstraintName || k.Child == k.Parent:
			case deletes:
				needs[need{r.source, k.Child, true}] = true
			default:
				needs[need{r.source, k.Parent, false}] = true
			}
		}
	}
	return found
}

// arrange lets a function write related rows in either order.
func (w *waiter) arrange(rows []*row) {
	parentsFirst(rows, commute)
	bySource := map[uint32][]*row{}
	for _, r := range rows {
		if w.reordered[r.source] {
			bySource[r.source] = append(bySource[r.source], r)
		}
	}
	for _, own := range bySource {
		parentsFirst(own, func(_, _ *row) bool { return true })
	}
	for i, r := range rows {
		if own := bySource[r.source]; own != nil {
			rows[i], bySource[r.source] = own[0], own[1:]
		}
	}
}

// stall ends a try in which every row was held. After the limit, the next try refuses violations.
func (w *waiter) stall() error {
	w.held = tails{}
	if w.stalled.IsZero() {
		w.stalled = time.Now()
		return errAgain // the rows may have been held without a try
	}
	w.expired = time.Since(w.stalled) >= w.limit
	return fmt.Errorf("a row waits for a related row: %w", w.violation)
}
