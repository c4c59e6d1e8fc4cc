package postgresio

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
)

// index is a unique index or an exclusion constraint.
type index struct {
	Columns, Equals []string // the names of its columns, and their operators
	Primary         bool
	Plain           bool // unique and valid, without expressions or a predicate
	Arbiter         bool // ON CONFLICT supports it
}

// foreignKey leads from or to a table.
type foreignKey struct {
	Name          string
	Child, Parent uint32   // see table.Root
	Referenced    []string // the parent's columns
	InJob         bool     // the job writes both tables
}

// chooseKey sets the columns that identify a row: the named ones, or else the primary key.
func (t *table) chooseKey(names []string) error {
	for i, name := range names {
		c := t.column(name)
		if c == nil {
			return fmt.Errorf("key names %q, which is not a column", name)
		}
		names[i] = c.Name
	}
	if i := slices.IndexFunc(t.Indexes, func(x index) bool { return x.Primary }); i >= 0 && names == nil {
		names = t.Indexes[i].Columns
	}
	for i, name := range names {
		t.key = append(t.key, t.exact[name])
		t.key[i].keyPosition = i + 1
	}
	found := names == nil
	for _, x := range t.Indexes {
		if !x.Plain || !slices.Equal(slices.Sorted(slices.Values(x.Columns)), slices.Sorted(slices.Values(names))) {
			t.Constrained, t.rowsInteract = true, true
			continue
		}
		found = true
		for i, name := range x.Columns {
			t.exact[name].equals = x.Equals[i]
		}
		if !x.Arbiter {
			t.noArbiter, t.Constrained, t.rowsInteract = true, true, true
		}
	}
	if !found {
		return fmt.Errorf("key needs a unique index on exactly its columns, without expressions or WHERE; run: CREATE UNIQUE INDEX ON %s (%s)",
			t.Name, list(t.key, ", ", quotedName))
	}
	outsideKey := func(name string) bool { // a serial ID does not change either
		c := t.exact[name]
		return c == nil || c.keyPosition == 0 && c.Sequence == 0
	}
	for _, k := range t.ForeignKeys {
		t.changesReferences = t.changesReferences || k.Parent == t.Root && slices.ContainsFunc(k.Referenced, outsideKey)
	}
	numbered := slices.ContainsFunc(t.Columns, func(c column) bool { return c.Sequence != 0 && c.keyPosition == 0 })
	t.rowsInteract = t.rowsInteract || numbered || t.Cyclic
	return nil
}

var errIgnoredKey = errors.New(`the tombstone was not applied, because rows of this table get their key from a default and not from the record's key; ` +
	`set key to the columns that the record's key stands for, or name the column in the tombstone's key, as in {"id": 7}`)

// mayIgnoreKey reports whether a write can take a default instead of a record's key that a tombstone
// would accept.
func (t *table) mayIgnoreKey() bool {
	return t.omittedKey != "record-key" && slices.ContainsFunc(t.key, func(c *column) bool {
		plain := len(t.key) == 1 && (c.Scalar != "uuid" || !c.writable()) // see ambiguousKey
		return c.HasDefault && (c.Sequence != 0 || t.omittedKey == "default" || plain)
	})
}

// appendNote names the row of weir_markers that exists once the job has ignored a key in this table.
// A job that writes every ID itself never has one, even if others use the table's sequence.
func (t *table) appendNote() string {
	return fmt.Sprintf("appends-%x", sha256.Sum256([]byte(t.job+"\x00"+t.Name)))
}

// tombstoneCondition returns an SQL condition under which no write has ignored the record's key, or
// "" if none ever does.
func (t *table) tombstoneCondition() string {
	if !t.mayIgnoreKey() {
		return ""
	}
	return "NOT EXISTS (SELECT FROM " + t.markers() + " WHERE lane = '" + t.appendNote() + "')"
}

// noteAppends stores the appendNote of each table in which one of the rows ignores its key.
func (w *writer) noteAppends(ctx context.Context, rows []*row) error {
	script := []statement{undo}
	for _, t := range w.tables {
		if t.deletesIf != "" && slices.ContainsFunc(rows, func(r *row) bool { return r.shape.class == class{t, insert} }) {
			script = append(script, sql("INSERT INTO "+t.markers()+" (lane, job, fence, epoch) VALUES ($1, $2, 0, 0) ON CONFLICT DO NOTHING", t.appendNote(), t.job))
		}
	}
	if len(script) == 1 {
		return nil
	}
	return w.conn.exec(ctx, append(script, release, savepoint)...)
}
