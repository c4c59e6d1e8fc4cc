package engine

import (
	"fmt"
	"hash/maphash"
	"math"
	"strings"
	"unsafe"

	"modernc.org/libc"
	sqlite "modernc.org/sqlite/lib"

	"github.com/weir-run/weir/internal/shared/sqlquery"
)

// SQLite cannot use an index on a TEXT or ANY column to compare it with an INTEGER column, because 42
// then also equals "42" and "042". A hashed table is a virtual table over a copy, with indexes on a hash
// that all such values share. It returns candidates, and SQLite checks the actual conditions.

var hashSeed = maphash.MakeSeed()

// hashValue returns the same number for values that are equal under any affinity.
func hashValue(tls *libc.TLS, original uintptr) (hash int64, ok bool) {
	value := sqlite.Xsqlite3_value_dup(tls, original) // the conversions change it
	if value == 0 {
		return 0, false
	}
	defer sqlite.Xsqlite3_value_free(tls, value)
	switch sqlite.Xsqlite3_value_numeric_type(tls, value) {
	case sqlite.SQLITE_INTEGER:
		return sqlite.Xsqlite3_value_int64(tls, value), true
	case sqlite.SQLITE_FLOAT:
		switch f := sqlite.Xsqlite3_value_double(tls, value); {
		case math.IsInf(f, 1): // as text, it does not look like a number
			return int64(maphash.String(hashSeed, "Inf")), true
		case math.IsInf(f, -1):
			return int64(maphash.String(hashSeed, "-Inf")), true
		case f == math.Trunc(f) && -1<<63 <= f && f < 1<<63:
			return int64(f), true
		default:
			return int64(math.Float64bits(f)), true
		}
	}
	address, size := sqlite.Xsqlite3_value_blob(tls, value), sqlite.Xsqlite3_value_bytes(tls, value)
	return int64(maphash.Bytes(hashSeed, view[byte](address, size))), address != 0 || size == 0
}

func hashFunction(tls *libc.TLS, result uintptr, _ int32, argv uintptr) {
	if hash, ok := hashValue(tls, *at[uintptr](argv)); ok {
		sqlite.Xsqlite3_result_int64(tls, result, hash)
	} else {
		sqlite.Xsqlite3_result_error_nomem(tls, result)
	}
}

// registerHashed ignores errors, because creating a hashed table then fails too.
func registerHashed(d *database) {
	module := alloc(d.tls, unsafe.Sizeof(sqlite.Tsqlite3_module{}))
	*at[sqlite.Tsqlite3_module](module) = sqlite.Tsqlite3_module{
		FiVersion: 1, FxCreate: callback(connect), FxConnect: callback(connect), FxBestIndex: callback(hashedBestIndex),
		FxDisconnect: callback(disconnect), FxDestroy: callback(disconnect),
		FxOpen: callback(hashedOpen), FxClose: callback(disconnect), FxFilter: callback(hashedFilter),
		FxNext: callback(hashedNext), FxEof: callback(hashedEOF), FxColumn: callback(hashedColumn), FxRowid: callback(hashedRowid),
	}
	sqlite.Xsqlite3_create_module(d.tls, d.db, d.text("weir_hashed"), module, 0)
	sqlite.Xsqlite3_create_function(d.tls, d.db, d.text("weir_hash"), 1, sqlite.SQLITE_UTF8|sqlite.SQLITE_DETERMINISTIC, 0, callback(hashFunction), 0, 0)
}

// hashedPlan is one way to read a hashed table at one place in the query, and its position.
type hashedPlan struct {
	sql       string // selects the row ID and all columns
	statement uintptr
	eof       bool
}

func hashedBestIndex(tls *libc.TLS, handle, address uintptr) int32 {
	t, info := current.tables[at[tableHandle](handle).index], at[sqlite.Tsqlite3_index_info](address)
	p, conditions, joins := &hashedPlan{}, []string{"1"}, false
	// SQLite does not check IN again with the right affinity, and reports it only among 32 constraints.
	for i, c := range view[sqlite.Tsqlite3_index_constraint](info.FaConstraint, min(info.FnConstraint, 32)) {
		if c.Fusable == 0 || c.FiColumn < 0 || c.Fop != sqlite.SQLITE_INDEX_CONSTRAINT_EQ || sqlite.Xsqlite3_vtab_in(tls, address, int32(i), -1) != 0 {
			continue
		}
		view[sqlite.Tsqlite3_index_constraint_usage](info.FaConstraintUsage, info.FnConstraint)[i].FargvIndex = int32(len(conditions))
		// With a bare parameter, SQLite would plan the statement again for each value.
		conditions = append(conditions, fmt.Sprintf("weir_hash(%s) = ? + 0", sqlquery.Quote(t.Columns[c.FiColumn].Name)))
		joins = joins || !isLiteral(tls, address, i)
	}
	if info.FestimatedCost, info.FestimatedRows = 1e7, 1e6; joins {
		info.FestimatedCost, info.FestimatedRows = 100/float64(len(conditions)), 1
	}
	p.sql = fmt.Sprintf("SELECT _rowid_, * FROM %s WHERE %s", t.hiddenName(), strings.Join(conditions, " AND "))
	info.FidxNum = int32(len(current.run.hashed))
	current.run.hashed = append(current.run.hashed, p)
	return sqlite.SQLITE_OK
}

func hashedPlanOf(handle uintptr) *hashedPlan {
	return current.run.hashed[at[cursorHandle](handle).index]
}

func hashedOpen(tls *libc.TLS, _, out uintptr) int32 {
	*at[uintptr](out) = alloc(tls, unsafe.Sizeof(cursorHandle{}))
	return sqlite.SQLITE_OK
}

func hashedFilter(tls *libc.TLS, handle uintptr, planIndex int32, _ uintptr, argc int32, argv uintptr) int32 {
	at[cursorHandle](handle).index = int(planIndex)
	p := hashedPlanOf(handle)
	if p.statement == 0 {
		out := alloc(tls, 8)
		if code := sqlite.Xsqlite3_prepare_v2(tls, current.db, current.text(p.sql), -1, out, 0); code != sqlite.SQLITE_OK {
			return code
		}
		p.statement = *at[uintptr](out)
	}
	sqlite.Xsqlite3_reset(tls, p.statement)
	for i, value := range view[uintptr](argv, argc) {
		if p.eof = sqlite.Xsqlite3_value_type(tls, value) == sqlite.SQLITE_NULL; p.eof {
			return sqlite.SQLITE_OK
		}
		hash, ok := hashValue(tls, value)
		if !ok {
			return sqlite.SQLITE_NOMEM
		}
		sqlite.Xsqlite3_bind_int64(tls, p.statement, int32(i+1), hash)
	}
	return hashedNext(tls, handle)
}

func hashedNext(tls *libc.TLS, handle uintptr) int32 {
	p := hashedPlanOf(handle)
	code := sqlite.Xsqlite3_step(tls, p.statement)
	if p.eof = code != sqlite.SQLITE_ROW; p.eof && code != sqlite.SQLITE_DONE {
		return code
	}
	return sqlite.SQLITE_OK
}

func hashedEOF(_ *libc.TLS, handle uintptr) int32 { return libc.Bool32(hashedPlanOf(handle).eof) }

func hashedColumn(tls *libc.TLS, handle, result uintptr, i int32) int32 {
	sqlite.Xsqlite3_result_value(tls, result, sqlite.Xsqlite3_column_value(tls, hashedPlanOf(handle).statement, i+1))
	return sqlite.SQLITE_OK
}

func hashedRowid(tls *libc.TLS, handle, out uintptr) int32 {
	*at[int64](out) = sqlite.Xsqlite3_column_int64(tls, hashedPlanOf(handle).statement, 0)
	return sqlite.SQLITE_OK
}
