package engine

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"modernc.org/libc"
	sqlite "modernc.org/sqlite/lib"

	"github.com/weir-run/weir/internal/shared/sqlquery"
)

const readOnly = "only SELECT statements on the job's tables are allowed"

// authorize allows only what a SELECT needs.
func authorize(_ *libc.TLS, _ uintptr, action int32, first, second, _, _ uintptr) int32 {
	switch action {
	case sqlite.SQLITE_SELECT, sqlite.SQLITE_RECURSIVE:
		current.run.selects++
		return sqlite.SQLITE_OK
	case sqlite.SQLITE_FUNCTION:
		if libc.GoString(second) != "load_extension" {
			return sqlite.SQLITE_OK
		}
	case sqlite.SQLITE_READ:
		if name := strings.ToLower(libc.GoString(first)); name != "sqlite_dbpage" && name != "dbstat" {
			return sqlite.SQLITE_OK
		}
	}
	return sqlite.SQLITE_DENY
}

// statement is the user's compiled query.
type statement struct {
	*database
	handle uintptr
}

func prepare(d *database, sql string, tables []sqlquery.Table) (*statement, error) {
	if i := strings.IndexByte(sql, 0); i >= 0 { // SQLite would ignore the rest
		return nil, invalidAt(sql, i, "the query contains a NUL character; save it as UTF-8")
	}
	text, handle, tail := d.text(sql), alloc(d.tls, 8), alloc(d.tls, 8)
	if code := sqlite.Xsqlite3_prepare_v2(d.tls, d.db, text, -1, handle, tail); code != sqlite.SQLITE_OK {
		err := d.failure(code)
		if err.Code == sqlquery.CodeInvalid {
			err = diagnose(sql, int(sqlite.Xsqlite3_error_offset(d.tls, d.db)), err.Detail, tables)
		}
		return nil, err
	}
	s, rest := &statement{d, *at[uintptr](handle)}, *at[uintptr](tail)
	switch {
	case s.handle == 0:
		return nil, sqlquery.Errorf(sqlquery.CodeInvalid, "the query is empty")
	case sqlite.Xsqlite3_stmt_readonly(d.tls, s.handle) == 0 || sqlite.Xsqlite3_column_count(d.tls, s.handle) == 0:
		return nil, sqlquery.Errorf(sqlquery.CodeInvalid, readOnly) // VACUUM does not ask the authorizer
	case sqlite.Xsqlite3_prepare_v2(d.tls, d.db, rest, -1, handle, 0) != sqlite.SQLITE_OK || *at[uintptr](handle) != 0:
		return nil, invalidAt(sql, len(sql)-len(strings.TrimLeft(sql[rest-text:], "; \t\r\n")), "a query may have only one statement")
	}
	return s, nil
}

// diagnose adds a position and a hint to SQLite's message. offset is -1 if SQLite has none.
func diagnose(sql string, offset int, message string, tables []sqlquery.Table) *sqlquery.Error {
	switch missing, noTable := strings.CutPrefix(message, "no such table: "); {
	case noTable:
		if found := regexp.MustCompile(`\b` + regexp.QuoteMeta(strings.ToValidUTF8(missing, "")) + `\b`).FindStringIndex(sql); offset < 0 && found != nil {
			offset = found[0]
		}
		message += "\nthe tables are " + list(tables, func(t sqlquery.Table) string { return sqlquery.Quote(t.Name) })
	case strings.HasPrefix(message, "no such column: "):
		for _, t := range tables {
			if strings.Contains(sql, t.Name) {
				message += fmt.Sprintf("\n%s has %s", sqlquery.Quote(t.Name), list(t.Columns, func(c sqlquery.Column) string { return c.Name }))
			}
		}
	case message == "incomplete input":
		offset = len(strings.TrimRight(sql, " \t\r\n"))
	case strings.HasSuffix(message, "may not be modified"):
		message = readOnly
	case strings.HasPrefix(message, `near "/"`):
		message += "\n" + `put the table's name in double quotes, as in FROM "example/counter"`
	case slices.ContainsFunc(tables, func(t sqlquery.Table) bool {
		return slices.ContainsFunc(t.Columns, func(c sqlquery.Column) bool { return strings.HasPrefix(message, `near "`+c.Name+`"`) })
	}):
		message += "\nif a column's name is an SQL keyword, put it in double quotes"
	}
	return invalidAt(sql, offset, message)
}

// list joins the first names of items.
func list[T any](items []T, name func(T) string) string {
	const shown = 30
	var names []string
	for _, item := range items[:min(len(items), shown)] {
		names = append(names, name(item))
	}
	if len(items) > shown {
		names = append(names, fmt.Sprintf("and %d more", len(items)-shown))
	}
	return strings.Join(names, ", ")
}

func invalidAt(sql string, offset int, message string) *sqlquery.Error {
	if offset < 0 || offset > len(sql) {
		return sqlquery.Errorf(sqlquery.CodeInvalid, "%s", message)
	}
	lines := strings.Split(sql[:offset], "\n")
	return sqlquery.Errorf(sqlquery.CodeInvalid, "line %d, column %d: %s", len(lines), utf8.RuneCountInString(lines[len(lines)-1])+1, message)
}
