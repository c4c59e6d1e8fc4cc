package postgresio

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// One round trip has about this many rows, and at most this many statements.
	tripRows       = 20_000
	tripStatements = 256
	// copyRows is the number of rows from which COPY is worth its own round trips.
	copyRows = 200
	// A refused range is split into fanOut parts. Up to singleRows rows are tried one by one.
	fanOut     = 8
	singleRows = 32
)

// The savepoint always follows the last accepted row. A try starts with undo and ends with accept, so
// it can be sent before the result of the previous try is known.
var (
	savepoint     = sql("SAVEPOINT weir")
	undo          = sql("ROLLBACK TO weir")
	release       = sql("RELEASE weir")
	checkDeferred = sql("SET CONSTRAINTS ALL IMMEDIATE")
)

// errViolation ends a try at the outbox's first row that waits for another.
var errViolation = errors.New("a foreign key is violated")

// writeRange writes consecutive rows, and sets the cause of those that the database refuses.
func (w *writer) writeRange(ctx context.Context, rows []*row) error {
	if len(rows) == 0 {
		return nil
	}
	cause := w.writeAll(ctx, rows)
	if !rowError(cause) {
		return cause
	}
	parts := w.split(rows)
	if len(parts) == 1 {
		if w.strict && len(rows) > 2 && hasState(cause, "22", "23") {
			return w.writeAllButOne(ctx, rows, cause)
		}
		return w.writeEach(ctx, rows)
	}
	for _, part := range parts {
		if err := w.writeRange(ctx, part); err != nil {
			return err
		}
	}
	return nil
}

// split divides a refused range. Under deferred constraints, an invocation's rows may be valid only
// together, so they are separated last.
func (w *writer) split(rows []*row) (parts [][]*row) {
	starts := []int{0}
	for i := 1; w.strict && i < len(rows); i++ {
		if rows[i].invocation != rows[i-1].invocation {
			starts = append(starts, i)
		}
	}
	if len(starts) == 1 {
		return slices.Collect(slices.Chunk(rows, max(len(rows)/fanOut+1, singleRows)))
	}
	from, step := 0, len(starts)/fanOut+1
	for i := step; i < len(starts); i += step {
		parts, from = append(parts, rows[from:starts[i]]), starts[i]
	}
	return append(parts, rows[from:])
}

func (w *writer) accept(script ...statement) []statement {
	if w.strict {
		script = append(script, checkDeferred, sql("SET CONSTRAINTS ALL DEFERRED"))
	}
	return append(script, release, savepoint)
}

// writeAll writes all rows or none.
func (w *writer) writeAll(ctx context.Context, rows []*row) error {
	groups, err := w.set.plan(ctx, w.conn, rows)
	if err != nil {
		return err
	}
	script, queued := []statement{undo}, 0
	for _, g := range groups {
		for part := range slices.Chunk(g, tripRows) {
			sh := part[0].shape
			copies := sh.copies && len(part) >= copyRows
			if copies || queued >= tripRows || len(script) >= tripStatements {
				if err := w.conn.exec(ctx, script...); err != nil {
					return err
				}
				script, queued = nil, 0
			}
			if !copies {
				script, queued = w.set.appendWrite(script, part), queued+len(part)
				continue
			}
			w.set.encoded = w.set.appendCopy(w.set.encoded[:0], part)
			if err := w.conn.copy(ctx, fmt.Sprintf("COPY %s (%s) FROM STDIN", sh.table.Name, list(sh.columns, ", ", quotedName)), w.set.encoded); err != nil {
				return err
			}
		}
	}
	return w.conn.exec(ctx, w.accept(script...)...)
}

// writeAllButOne handles an invocation whose rows may be valid only together. It refuses the last row
// that ends an invalid prefix and without which the rest is valid. If there is none, it separates all.
func (w *writer) writeAllButOne(ctx context.Context, rows []*row, cause error) error {
	inOrder := func(rows []*row) []statement {
		script := []statement{undo}
		for i := range rows {
			script = w.set.appendWrite(script, rows[i:i+1])
		}
		return script
	}
	for i, r := range slices.Backward(rows) {
		err := w.conn.exec(ctx, append(inOrder(rows[:i+1]), checkDeferred, undo)...)
		if err == nil {
			break // so no earlier row is at fault
		}
		if rowError(err) {
			err = w.conn.exec(ctx, w.accept(inOrder(slices.Concat(rows[:i], rows[i+1:]))...)...)
		}
		if err == nil {
			r.cause = cause
			return w.explain(ctx, rows)
		}
		if !rowError(err) {
			return err
		}
	}
	return w.writeEach(ctx, rows)
}

func (w *writer) writeEach(ctx context.Context, rows []*row) error {
	scripts := make([][]statement, len(rows))
	for i := range rows {
		scripts[i] = w.accept(w.set.appendWrite([]statement{undo}, rows[i:i+1])...)
	}
	failures, err := w.conn.each(ctx, scripts)
	if err != nil {
		return err
	}
	for i, r := range rows {
		r.cause = failures[i]
		if r.cause != nil && !hasState(r.cause, "22", "23", "P0") {
			// If the statement fails without the row too, the table or the role needs repair.
			if err := w.conn.exec(ctx, undo, r.shape.trial()); err != nil {
				return err
			}
		}
		if w.waiter.violation == nil && w.waiter.awaits(r) {
			return errViolation
		}
	}
	return w.explain(ctx, rows)
}

// rowError reports whether an error may be caused by the values of a row. Triggers and input
// functions can raise any code, so only the errors that describe the server or the role are retried.
func rowError(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case !ok || e.SeverityUnlocalized != "ERROR":
		return false
	case e.Routine == "exec_stmt_raise", e.Code == limitExceeded:
		return true
	case e.Code == insufficientPrivilege:
		return e.Routine != "nextval_internal" // which a trial does not reach
	}
	return !unavailable(err) && !hasState(err, "25", "3B", "XX001", "XX002") // transaction state, corruption
}
