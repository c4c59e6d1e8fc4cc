package postgresio

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
)

// appendNote names the row of weir_markers that exists once the job has ignored a record's key that
// could be a key of the table. If customer 7 appends a row that gets the serial ID 12, a tombstone
// for 7 would delete another customer's row. The sequence is no evidence, because others may use it.
func (t *table) appendNote() string {
	return fmt.Sprintf("appends-%x", sha256.Sum256([]byte(t.job+"\x00"+t.Name)))
}

var errIgnoredKey = errors.New(`the tombstone was not applied, because rows of this table may have got their key from a default and not from the record's key; ` +
	`set key to the columns that the tombstone's key stands for, with omittedKey: default to keep appending, or name the column, as in {"id": 7}`)

// mayIgnoreKey reports whether a write can take a default instead of a record's key that a tombstone
// would accept, and the settings do not say what that key means.
func (t *table) mayIgnoreKey() bool {
	return !t.namedKey && t.omittedKey != "record-key" && slices.ContainsFunc(t.key, func(c *column) bool {
		plain := len(t.key) == 1 && (c.Scalar != "uuid" || !c.writable()) // see ambiguousKey
		return c.HasDefault && (c.Sequence != 0 || t.omittedKey == "default" || plain)
	})
}

// tombstoneGuard returns a statement that takes the parameters of a delete, and fails if the writes
// may have ignored its keys.
func (t *table) tombstoneGuard(columns []*column) string {
	unsafe, counted := "EXISTS (SELECT FROM "+t.markers()+" WHERE lane = '"+t.appendNote()+"')", false
	for _, c := range t.key {
		counted = counted || c.Sequence != 0 || c.HasDefault && !slices.Contains([]string{"uuid", "text", "varchar"}, c.Scalar)
	}
	if !counted { // an ignored key does not match a random ID by chance
		unsafe += fmt.Sprintf(" AND NOT EXISTS (SELECT FROM %s t WHERE %s)", t.Name, t.sameKey())
	}
	return fmt.Sprintf("SELECT ('%s' || count(*))::int FROM (%s) v WHERE %s HAVING count(*) > 0", keyIgnored, source(columns), unsafe)
}

// resemblesKey is true for every record's key that a guarded tombstone would accept. It runs for each
// appended row, for which decodeKey's errors would cost too much.
func (t *table) resemblesKey(key []byte) bool {
	switch {
	case len(key) == 0:
		return false
	case bytes.ContainsAny(key, "[{"):
		return true
	case len(t.key) > 1:
		return false
	}
	return t.key[0].bits == 0 || len(bytes.TrimLeft(key, "0123456789+-.eE")) == 0
}

// storeNotes must precede the writing of rows.
func (w *writer) storeNotes(ctx context.Context, rows []*row) error {
	script := []statement{undo}
	for _, t := range w.tables {
		ignores := func(r *row) bool { return r.shape.class == class{t, insert} && t.resemblesKey(r.parse().Key) }
		if t.guardsTombstones && slices.ContainsFunc(rows, ignores) {
			script = append(script, sql("INSERT INTO "+t.markers()+" (lane, job, fence, epoch) VALUES ($1, $2, 0, 0) ON CONFLICT DO NOTHING", t.appendNote(), t.job))
		}
	}
	if len(script) == 1 {
		return nil
	}
	return w.conn.exec(ctx, append(script, release, savepoint)...)
}

// trustsTombstones reports whether a job's rules apply a tombstone without the guard. Such a job still
// stores its notes, so that it is protected as soon as it takes later rules.
func trustsTombstones(compatibility string) bool {
	return compatibility == functions.Release020 || compatibility == functions.Release030
}

func tombstoneWarnings(job *functions.Job) (warnings []functions.Warning) {
	for i := range job.Egresses {
		c := job.Egresses[i].Connector()
		if trustsTombstones(job.Compatibility) && c.Kind == egressKind && c.Settings.Text("key") == "" && c.Settings.Text("omittedKey") != "record-key" {
			warnings = append(warnings, functions.Warning{Code: "unchecked-tombstones", Subject: c.ID, Text: "under the rules of " + job.Compatibility +
				", a tombstone deletes the row whose primary key is the record's key, even if the table generates that key; " +
				"set key to the columns that a record's key stands for, or set the job's compatibility to 0.4.0"})
		}
	}
	return warnings
}
