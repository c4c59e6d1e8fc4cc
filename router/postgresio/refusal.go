package postgresio

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-run/weir/router"
)

func (r *row) refusal() router.Refusal {
	record := r.parse()
	return router.Refusal{Egress: string(record.Topic), Key: bytes.Clone(record.Key), Value: bytes.Clone(record.Value), Cause: r.cause.Error()}
}

// explain rewrites the database's errors so that they name columns. An error in a conversion does
// not, so the values of such a row are converted again one by one.
func (w *writer) explain(ctx context.Context, rows []*row) error {
	type suspect struct {
		row    *row
		column *column
		code   string
	}
	var suspects []suspect
	var scripts [][]statement
	for _, r := range rows {
		e, ok := errors.AsType[*pgconn.PgError](r.cause)
		if !ok || w.waiter.awaits(r) {
			continue
		}
		for _, c := range r.shape.columns {
			if e.TableName == "" && (!c.checked || c.json) {
				text := fmt.Sprintf("SELECT %s::%s IS NULL FROM (%s) v", c.Quoted, c.Declared, source([]*column{c}))
				scripts = append(scripts, []statement{undo, sql(text, w.set.arrays([]*row{r}, []*column{c})...)})
				suspects = append(suspects, suspect{r, c, e.Code})
			}
		}
		t := r.shape.table
		r.cause = t.describe(e)
		if e.Code == uniqueViolation && r.shape.operation == insert && len(t.key) > 0 {
			r.cause = fmt.Errorf("%w; the row was appended, because an upsert needs the fields (%s); to upsert by other columns, set key", r.cause, list(t.key, ", ", quotedName))
		}
	}
	if len(scripts) == 0 {
		return nil
	}
	failures, err := w.conn.each(ctx, scripts)
	for i, s := range slices.Backward(suspects) {
		if e, ok := errors.AsType[*pgconn.PgError](failures[i]); ok && e.Code == s.code {
			s.row.cause = s.column.refuse(s.row.shape.table.describe(e))
		}
	}
	return err
}

func (t *table) describe(e *pgconn.PgError) error {
	if strings.Contains(e.Message, notDeleted) {
		return errors.New("the tombstone deleted nothing: the row does not exist, or row-level security hides it; check the role's policies")
	}
	if strings.Contains(e.Message, keyIgnored) {
		return errIgnoredKey
	}
	text := fmt.Sprintf("%.500s", e.Message)
	// The omitted details list the whole row, with columns that the job did not write.
	if e.Detail != "" && e.Code != notNullViolation && (e.Code != checkViolation || e.ConstraintName == "") {
		text += fmt.Sprintf(": %.500s", e.Detail)
	}
	if columns := cmp.Or(e.ColumnName, t.Constraints[e.ConstraintName]); columns != "" {
		text = "column " + columns + ": " + text
	}
	return fmt.Errorf("%s (SQLSTATE %s)", text, e.Code)
}

// storeRefusals assigns IDs to the refusals. It returns the statements that store them, and that
// delete those with receipts.
func (w *writer) storeRefusals(own *table) (script []statement) {
	if len(w.receipts) > 0 {
		script = append(script, sql("DELETE FROM "+own.refusals()+" WHERE owner = $1 AND id IN (SELECT unnest($2::text[]))", w.request.Owner, textArray(w.receipts)))
	}
	now, unique := time.Now().UnixMicro(), rand.Uint32()
	for i := range w.refusals {
		w.refusals[i].ID = fmt.Sprintf("%014x%08x%08x", now, unique, i)
	}
	for _, t := range w.tables {
		refusals := slices.DeleteFunc(slices.Clone(w.refusals), func(r router.Refusal) bool { return r.Egress != t.settings.ID })
		for part := range slices.Chunk(refusals, tripRows) {
			script = append(script, sql("INSERT INTO "+t.refusals()+` (owner, job, epoch, id, key, value, cause)
			SELECT $1, $2, $3, unnest($4::text[]), unnest($5::bytea[]), unnest($6::bytea[]), unnest($7::bytea[])`,
				t.owner, w.request.Job, w.number,
				arrayOf(textOID, part, func(r router.Refusal) []byte { return []byte(r.ID) }),
				arrayOf(byteaOID, part, func(r router.Refusal) []byte { return r.Key }),
				arrayOf(byteaOID, part, func(r router.Refusal) []byte { return r.Value }),
				arrayOf(byteaOID, part, func(r router.Refusal) []byte { return []byte(r.Cause) })))
		}
	}
	return script
}

// Refusals implements router.RefusalStore.
func (e *egress) Refusals(ctx context.Context) (refusals []router.Refusal, _ error) {
	var rows [][][]byte
	err := e.retry(ctx, permanent, func(conn session, t *table) (err error) {
		rows, err = conn.query(ctx, begin(sql("SELECT id, encode(key, 'hex'), encode(value, 'hex'), encode(cause, 'hex') FROM "+t.refusals()+
			` WHERE owner = $1 AND epoch <= $2 ORDER BY epoch, id COLLATE "C"`, e.request.Owner, e.request.Restored))...)
		if err != nil {
			return err
		}
		return conn.exec(ctx, sql("COMMIT"))
	})
	for _, r := range rows {
		for i := 1; i < len(r) && err == nil; i++ {
			r[i], err = hex.AppendDecode(r[i][:0], r[i]) // NULL stays nil
		}
		if len(r) != 4 {
			return nil, errResponse
		}
		refusals = append(refusals, router.Refusal{ID: string(r[0]), Key: r[1], Value: r[2], Cause: string(r[3])})
	}
	return refusals, err
}
