package cdc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
)

// snapshot is a transaction that sees exactly the commits before an LSN.
type snapshot struct {
	db     conn
	lsn    pglogrepl.LSN
	server pglogrepl.IdentifySystemResult
	origin origin
	tables []*table
}

func openSnapshot(ctx context.Context, s *session) (_ *snapshot, err error) {
	snap := &snapshot{}
	if snap.db, err = s.connect(ctx, sqlProtocol); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			snap.db.close()
		}
	}()
	if err := snap.begin(ctx, s); err != nil {
		return nil, err
	}
	if snap.tables, err = describe(ctx, snap.db, s.out.tables, s.publication.name); err != nil {
		return nil, err
	}
	var schemas string
	for _, t := range snap.tables {
		if t.Membership == 0 || len(t.Key) == 0 {
			return nil, fmt.Errorf("table %s has changed, or is not published", t.Setting)
		}
		for _, k := range t.Key {
			schemas += strings.TrimSuffix(", "+k.Operators, ", pg_catalog")
		}
	}
	// Comparisons must find the operators that ORDER BY uses, also for a type from an extension.
	return snap, snap.db.get(ctx, new(any), `SELECT json_build_array(set_config('enable_sort', 'off', true),
		set_config('search_path', ltrim(current_setting('search_path') || $1, ', '), true))`, schemas)
}

// begin imports the snapshot of a temporary slot, which ends with its connection.
func (snap *snapshot) begin(ctx context.Context, s *session) error {
	var now int64 // before the snapshot, so that later changes have later event times
	if err := snap.db.get(ctx, &now, "SELECT floor(extract(epoch FROM now()) * 1000)::int8"); err != nil {
		return err
	}
	exporter, err := s.connect(ctx, replicationProtocol)
	if err != nil {
		return err
	}
	defer exporter.close()
	if snap.server, err = pglogrepl.IdentifySystem(ctx, exporter.PgConn); err != nil {
		return err
	}
	slot, err := pglogrepl.CreateReplicationSlot(ctx, exporter.PgConn, s.slot+snapshotSuffix, "pgoutput",
		pglogrepl.CreateReplicationSlotOptions{Temporary: true, SnapshotAction: "EXPORT_SNAPSHOT"})
	if err != nil {
		return err
	}
	if snap.lsn, err = pglogrepl.ParseLSN(slot.ConsistentPoint); err != nil {
		return err
	}
	snap.origin.set(0, snap.lsn, now)
	return snap.db.Exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT '"+slot.SnapshotName+"'").Close()
}

// remaining estimates the rows that are not copied yet.
func (snap *snapshot) remaining(out *output) (rows int64) {
	if out.sent.copying() < 0 {
		return 0
	}
	for _, p := range out.sent.Tables[out.sent.copying():] {
		for _, part := range findTable(snap.tables, p.OID).Parts {
			rows += part.Rows
		}
	}
	return max(rows-out.sent.Scanned-int64(len(out.messages)), 1)
}

// copy scans the unfinished tables. After limit it ends the transaction, even if the task is not
// taking rows, because a snapshot delays vacuuming and its locks delay schema changes.
func (snap *snapshot) copy(ctx context.Context, s *session, limit time.Duration) error {
	socket := snap.db.Conn()
	expiry := time.AfterFunc(limit, func() { _ = socket.Close() })
	defer expiry.Stop()
	for i := s.out.sent.copying(); i >= 0; i = s.out.sent.copying() {
		p := s.out.sent.Tables[i]
		if err := snap.scan(ctx, s, p); err != nil {
			if !expiry.Stop() {
				return snap.sendRows(ctx, s.out)
			}
			return fmt.Errorf("copy table %s: %w", p.Setting, err)
		}
		end := s.out.sent
		end.Tables, end.Cursor, end.Scanned = slices.Clone(end.Tables), nil, 0
		end.Tables[i].Copied, end.Tables[i].Order = true, nil
		var remaining int64
		if end.copying() >= 0 {
			remaining = snap.remaining(s.out)
		}
		if err := s.out.send(ctx, end, remaining, func() {}); err != nil {
			return err
		}
	}
	return nil
}

// lock keeps a table as the snapshot sees it. TRUNCATE and some forms of ALTER TABLE ignore snapshots.
func (snap *snapshot) lock(ctx context.Context, t *table) error {
	if err := snap.db.exec(ctx, "LOCK TABLE "+t.Quoted+" IN ACCESS SHARE MODE"); err != nil {
		return err
	}
	now, err := describe(ctx, snap.db, []string{t.Quoted}, "")
	if err == nil && (now[0].OID != t.OID || now[0].anyPart(func(p part) bool { return p.Rewritten })) {
		return errors.New("it was rewritten after the snapshot")
	}
	return err
}

// scan adds the rows after the cursor to the output.
func (snap *snapshot) scan(ctx context.Context, s *session, p progress) error {
	t := findTable(snap.tables, p.OID)
	r, err := newRelation(ctx, s, t, p, t.keyNames())
	if err != nil {
		return err
	}
	if err := snap.lock(ctx, t); err != nil {
		return err
	}
	key := strings.Join(each(t.keyNames(), quote), ", ")
	sql := "SELECT " + strings.Join(each(t.Columns, func(c column) string { return quote(c.Name) }), ", ") + " FROM " + t.Quoted
	var args []string
	if cursor := s.out.sent.Cursor; cursor != nil {
		sql, args = sql+" WHERE ("+key+") > "+keyFrom(t, "$1::json"), []string{string(cursor)}
	}
	rows := snap.db.start(ctx, sql+" ORDER BY "+key, args...)
	for rows.NextRow() {
		s.out.add(r, &event{op: 'r', after: rows.Values(), origin: &snap.origin}, place{})
		if s.out.full() && snap.sendRows(ctx, s.out) != nil {
			break
		}
	}
	_, err = rows.Close()
	return errors.Join(err, ctx.Err())
}

func (snap *snapshot) sendRows(ctx context.Context, out *output) error {
	end := out.sent
	if n := len(out.messages); n > 0 {
		end.Cursor, end.Scanned = bytes.Clone(out.messages[n-1].cursor.in(out.text)), end.Scanned+int64(n)
	}
	return out.send(ctx, end, snap.remaining(out), func() {})
}

// keyFrom returns SQL that converts a cursor to the table's key.
func keyFrom(t *table, cursor string) string {
	values := t.keyCasts()
	for i, cast := range values {
		values[i] = fmt.Sprintf("(%s ->> %d)::%s", cursor, i, cast)
	}
	return "(" + strings.Join(values, ", ") + ")"
}

// dropUncopied removes the changes to rows after the cursor, which the scan will read with those
// changes applied. Only the database knows how its types and collations order keys.
func (snap *snapshot) dropUncopied(ctx context.Context, out *output) error {
	keys := map[int]json.RawMessage{} // by their place in the text
	for _, m := range out.messages {
		if m.cursor != (span{}) {
			keys[m.cursor.from] = m.cursor.in(out.text)
		}
	}
	list, err := json.Marshal(keys)
	if err != nil || len(keys) == 0 {
		return err
	}
	t := findTable(snap.tables, out.sent.Tables[out.sent.copying()].OID)
	var uncopied map[int]bool
	err = snap.db.get(ctx, &uncopied, "SELECT json_object_agg(key, true) FROM json_each($1) WHERE "+keyFrom(t, "value")+" > "+keyFrom(t, "$2::json"),
		string(list), string(out.sent.Cursor))
	out.messages = slices.DeleteFunc(out.messages, func(m message) bool { return uncopied[m.cursor.from] })
	return err
}
