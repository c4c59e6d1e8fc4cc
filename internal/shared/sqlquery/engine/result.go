package engine

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"modernc.org/libc"
	sqlite "modernc.org/sqlite/lib"

	"github.com/weir-run/weir/internal/shared/sqlquery"
)

// collect runs the statement and encodes its rows as JSON.
func (s *statement) collect(limit int) (*sqlquery.Result, error) {
	result := &sqlquery.Result{}
	for i := range sqlite.Xsqlite3_column_count(s.tls, s.handle) {
		result.Columns = append(result.Columns, libc.GoString(sqlite.Xsqlite3_column_name(s.tls, s.handle, i)))
	}
	b := []byte{'['}
	for n := 0; ; n++ {
		code := sqlite.Xsqlite3_step(s.tls, s.handle)
		if code != sqlite.SQLITE_ROW && code != sqlite.SQLITE_DONE {
			return nil, s.failure(code)
		}
		if code == sqlite.SQLITE_DONE || limit > 0 && n == limit {
			result.Rows, result.Truncated = append(b, ']'), code == sqlite.SQLITE_ROW
			return result, nil
		}
		if n > 0 {
			b = append(b, ',')
		}
		b = append(b, '[')
		for i := range result.Columns {
			var fits bool
			if b, fits = s.appendValue(b, int32(i)); !fits || len(b)+len("]]") > sqlquery.MaxResultBytes {
				return nil, sqlquery.Errorf(sqlquery.CodeLimit,
					"the result exceeds %d MiB at row %d\nselect fewer rows or columns, or use weir state export", sqlquery.MaxResultBytes>>20, n+1)
			}
			b = append(b, ',')
		}
		b[len(b)-1] = ']'
	}
}

func (s *statement) appendValue(b []byte, i int32) (_ []byte, fits bool) {
	kind := sqlite.Xsqlite3_column_type(s.tls, s.handle, i)
	switch kind {
	case sqlite.SQLITE_NULL:
		return append(b, "null"...), true
	case sqlite.SQLITE_INTEGER:
		return strconv.AppendInt(b, sqlite.Xsqlite3_column_int64(s.tls, s.handle, i), 10), true
	case sqlite.SQLITE_FLOAT:
		return appendFloat(b, sqlite.Xsqlite3_column_double(s.tls, s.handle, i)), true
	}
	size := sqlite.Xsqlite3_column_bytes(s.tls, s.handle, i)
	if len(b)+int(size) > sqlquery.MaxResultBytes {
		return b, false
	}
	value := view[byte](sqlite.Xsqlite3_column_blob(s.tls, s.handle, i), size)
	if kind == sqlite.SQLITE_BLOB || !utf8.Valid(value) {
		return append(base64.StdEncoding.AppendEncode(append(b, `{"base64":"`...), value), `"}`...), len(value) == int(size)
	}
	b = append(b, '"')
	for _, c := range value { // json.Marshal could need six times the limit
		switch {
		case len(b) > sqlquery.MaxResultBytes:
			return b, false
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c < ' ':
			b = fmt.Appendf(b, `\u%04x`, c)
		default:
			b = append(b, c)
		}
	}
	return append(b, '"'), true
}

func appendFloat(b []byte, f float64) []byte {
	switch {
	case math.IsInf(f, 1):
		return append(b, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(b, `"-Infinity"`...)
	}
	text, _ := json.Marshal(f) // SQLite has no NaN
	return append(b, text...)
}
