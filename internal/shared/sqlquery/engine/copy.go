package engine

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"modernc.org/libc"
	sqlite "modernc.org/sqlite/lib"

	"github.com/weir-run/weir/internal/shared/sqlquery"
)

// form is how SQLite reads a table. A table only moves to a later form, which bounds the restarts.
type form int

const (
	streamed form = iota // from the parent
	hashable             // an ordinary table, whose indexes may not suit the query's comparisons
	hashed               // see hashed.go
	ordinary
)

const (
	// maxRescans is how often a run may scan all rows before it tries another form.
	maxRescans = 8
	// progressSteps is the number of SQLite instructions between checks of maxRescans.
	progressSteps = 1000
	// maxIndexColumns limits the width of an index on a copy.
	maxIndexColumns = 3
)

// copyScript replaces a streamed table with an ordinary one.
func (t *table) copyScript(r *run) string {
	name, values := sqlquery.Quote(t.Name), slices.Repeat([]string{"NULL"}, len(t.Columns))
	t.form = ordinary
	for i, c := range t.Columns {
		if t.used[i] {
			values[i] = sqlquery.Quote(c.Name)
		}
		if t.joined[i] && t.equated[i] && c.Type != sqlquery.Integer && t.mayHash(r) {
			t.form = hashable
		}
	}
	script := fmt.Sprintf("DROP TABLE %[1]s; %[2]s; %[3]s; INSERT INTO %[1]s SELECT %[4]s FROM weir_source; DROP TABLE weir_source;",
		name, t.create(), t.createVirtual("weir_source"), strings.Join(values, ", "))
	if !r.collates { // with an index, SQLite ignores the collation in key IN (SELECT ...)
		script += t.indexScript(name, "")
	}
	return script + "ANALYZE " + name // or else SQLite may choose an index with few distinct values
}

// mayHash reports whether a hashed table is certain to give the same result. A virtual table cannot tell
// (a, b) IN (...) from two equalities.
func (t *table) mayHash(r *run) bool {
	return !r.collates && !regexp.MustCompile(`(?is)\)(\s|/\*.*\*/|--[^\n]*)*in\b`).MatchString(current.SQL) &&
		!slices.ContainsFunc(t.Columns, func(c sqlquery.Column) bool { return strings.EqualFold(c.Name, "_rowid_") })
}

// indexScript indexes each joined column, or else the key, together with the other equated columns.
// If function is not empty, it is applied to the columns.
func (t *table) indexScript(name, function string) (script string) {
	term := func(i int) string { return function + "(" + sqlquery.Quote(t.Columns[i].Name) + ")" }
	for i := range t.Columns {
		if !t.used[i] || !t.joined[i] && (i != t.key || slices.Contains(t.joined, true)) {
			continue
		}
		terms := []string{term(i)}
		for other := range t.Columns {
			if other != i && t.equated[other] && len(terms) < maxIndexColumns {
				terms = append(terms, term(other))
			}
		}
		script += fmt.Sprintf("CREATE INDEX weir_%d_%d_%d ON %s (%s);", t.index, i, t.form, name, strings.Join(terms, ", "))
	}
	return script
}

// hiddenName is the name of the copy behind a hashed table.
func (t *table) hiddenName() string { return fmt.Sprint("weir_copy_", t.index) }

// rescanScript hashes the tables that may gain from it. If that has been tried, it undoes it, because
// ordinary tables are faster to scan.
func rescanScript(tables []*table) (script string) {
	untried := slices.ContainsFunc(tables, func(t *table) bool { return t.form == hashable })
	for _, t := range tables {
		switch name, hidden := sqlquery.Quote(t.Name), t.hiddenName(); {
		case t.form == hashable:
			t.form = hashed
			script += fmt.Sprintf("ALTER TABLE %[1]s RENAME TO %[2]s; %[3]s ANALYZE %[2]s; CREATE VIRTUAL TABLE %[1]s USING weir_hashed(%[4]d);",
				name, hidden, t.indexScript(hidden, "weir_hash"), t.index)
		case t.form == hashed && !untried:
			t.form = ordinary
			script += fmt.Sprintf("DROP TABLE %[1]s; ALTER TABLE %[2]s RENAME TO %[1]s; ANALYZE %[1]s;", name, hidden)
		}
	}
	return script
}

// checkRescans is a progress handler. It interrupts a run that exceeds maxRescans.
func checkRescans(tls *libc.TLS, _ uintptr) int32 {
	var scanned int64
	for s := sqlite.Xsqlite3_next_stmt(tls, current.db, 0); s != 0; s = sqlite.Xsqlite3_next_stmt(tls, current.db, s) {
		scanned += int64(uint32(sqlite.Xsqlite3_stmt_status(tls, s, sqlite.SQLITE_STMTSTATUS_FULLSCAN_STEP, 0)))
	}
	current.run.rescans = current.run.rescans || scanned > maxRescans*current.parent.rows
	return libc.Bool32(current.run.rescans)
}
