package postgresio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-run/weir/router"
)

const (
	// An outbox is decoded in parts of this many values or bytes.
	maxCells     = 1 << 20
	maxTextBytes = 16 << 20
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

// errAgain starts a transaction again with what it has learned.
var errAgain = errors.New("the transaction must be repeated")

// writer writes one outbox, in as many tries as it takes.
type writer struct {
	*egress
	outbox [][]byte
	number uint64

	strict   bool      // a deferred constraint has failed, so each range is checked
	violated time.Time // since when a foreign key has been violated

	// These belong to the current transaction.
	conn     session
	set      *rowSet
	refusals []router.Refusal
}

// commit runs the first statements, writes the outbox, and commits the transaction.
func (w *writer) commit(ctx context.Context, conn session, t *table, first ...statement) error {
	if !t.CanInsert { // or every row would become a dead letter
		return fmt.Errorf("%w %s: role %s lacks the INSERT privilege", errUnusable, t.Name, t.Role)
	}
	if err := conn.exec(ctx, slices.Concat(first, w.takeTurns(t), []statement{savepoint})...); err != nil {
		return err
	}
	w.conn, w.set, w.refusals = conn, w.takeSet(), nil
	defer w.releaseSet(w.set)
	w.set.reset(t)
	receipts, err := w.writeRecords(ctx)
	if err != nil {
		return err
	}
	// The writes have locked the table, so its definition cannot change after this check.
	script := slices.Concat([]statement{undo, checkDeferred}, w.storeRefusals(t, receipts), []statement{revisionOf(w.settings)})
	switch revision, err := conn.value(ctx, script...); {
	case rowError(err) && !w.strict:
		w.strict = true
		return errAgain
	case err != nil:
		return err
	case revision != t.revision:
		return errAgain
	}
	return conn.exec(ctx, sql("COMMIT"))
}

func (w *writer) writeRecords(ctx context.Context) (receipts []string, _ error) {
	var record router.EgressRecord
	for _, chunk := range w.outbox {
		for len(chunk) > 0 {
			n, err := router.ParseEgress(chunk, &record)
			if err != nil {
				return nil, err
			}
			if string(record.Topic) == router.ReceiptTopic {
				receipts = append(receipts, string(record.Key))
			} else {
				w.set.add(chunk[:n], &record)
			}
			if chunk = chunk[n:]; len(w.set.cells) >= maxCells || len(w.set.text) >= maxTextBytes {
				if err := w.flush(ctx); err != nil {
					return nil, err
				}
			}
		}
	}
	return receipts, w.flush(ctx)
}

// flush writes or refuses the decoded rows.
func (w *writer) flush(ctx context.Context) error {
	w.set.refuseRacingDeletes()
	valid := make([]*row, 0, len(w.set.rows))
	for i := range w.set.rows {
		if r := &w.set.rows[i]; r.cause == nil {
			valid = append(valid, r)
		}
	}
	if err := w.writeRange(ctx, valid); err != nil {
		return err
	}
	for i := range w.set.rows {
		if r := &w.set.rows[i]; r.cause != nil {
			w.refusals = append(w.refusals, r.refusal())
		}
	}
	w.set.reset(w.set.table)
	return nil
}

// writeRange writes consecutive rows, and sets the cause of those that the database refuses.
func (w *writer) writeRange(ctx context.Context, rows []*row) error {
	if len(rows) == 0 {
		return nil
	}
	if err := w.writeAll(ctx, rows); !rowError(err) {
		return err
	}
	if len(rows) <= singleRows {
		return w.writeEach(ctx, rows)
	}
	for part := range slices.Chunk(rows, max(len(rows)/fanOut+1, singleRows)) {
		if err := w.writeRange(ctx, part); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) accept(script ...statement) []statement {
	if w.strict {
		script = append(script, checkDeferred, sql("SET CONSTRAINTS ALL DEFERRED"))
	}
	return append(script, release, savepoint)
}

// writeAll writes all rows or none.
func (w *writer) writeAll(ctx context.Context, rows []*row) error {
	groups, err := w.set.planAroundDeletes(ctx, w.conn, rows)
	if err != nil {
		return err
	}
	t, script, queued := w.set.table, []statement{undo}, 0
	for _, g := range groups {
		for part := range slices.Chunk(g, tripRows) {
			sh := part[0].shape
			copies := sh.operation == insert && len(part) >= copyRows && len(sh.columns) > 0 && !t.RowSecurity && !t.Rules
			if copies || queued >= tripRows || len(script) >= tripStatements {
				if err := w.conn.exec(ctx, script...); err != nil {
					return err
				}
				script, queued = nil, 0
			}
			if !copies {
				script, queued = append(script, w.set.statement(part)), queued+len(part)
				continue
			}
			w.set.encoded = w.set.appendCopy(w.set.encoded[:0], part)
			if err := w.conn.copy(ctx, fmt.Sprintf("COPY %s (%s) FROM STDIN", t.Name, list(sh.columns, ", ", quotedName)), w.set.encoded); err != nil {
				return err
			}
		}
	}
	return w.conn.exec(ctx, w.accept(script...)...)
}

func (w *writer) writeEach(ctx context.Context, rows []*row) error {
	scripts := make([][]statement, len(rows))
	for i := range rows {
		scripts[i] = w.accept(undo, w.set.statement(rows[i:i+1]))
	}
	failures, err := w.conn.each(ctx, scripts)
	if err != nil {
		return err
	}
	for i, r := range rows {
		if r.cause = failures[i]; hasState(r.cause, foreignKeyViolation) && w.awaitsRelatedRow(r) {
			return r.cause
		}
	}
	return w.explain(ctx, rows)
}

// awaitsRelatedRow reports whether another lane may yet satisfy a foreign key. A delete gives up
// first, because the other lane may be waiting for a row in the same transaction.
func (w *writer) awaitsRelatedRow(r *row) bool {
	if w.violated.IsZero() {
		w.violated = time.Now()
	}
	wait := w.settings.Duration("foreignKeyWait")
	if r.shape.operation == remove {
		wait /= 2
	}
	return w.set.table.Linked && time.Since(w.violated) < wait
}

// rowError reports whether an error is caused by the values of a row. All others are retried.
func rowError(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || e.SeverityUnlocalized != "ERROR" || unavailable(err) {
		return false
	}
	// Triggers can raise any code, and the input functions of extensions report bad text as a
	// syntax error without a position, or as an internal error.
	return hasState(err, "09", "20", "21", "22", "23", "27", "2F", "38", "39", "44", "54", "P0") || e.Routine == "exec_stmt_raise" ||
		e.Routine == "ExecWithCheckOptions" || // row-level security
		e.Code == "42601" && e.Position == 0 && e.InternalPosition == 0 ||
		e.Code == "XX000" && (e.File == "hstore_io.c" || e.File == "lwgeom_pg.c")
}
