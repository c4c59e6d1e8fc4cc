package engine

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"modernc.org/libc"
	sqlite "modernc.org/sqlite/lib"

	"github.com/weir-run/weir/internal/shared/sqlquery"
)

// table is a table of the parent.
type table struct {
	*sqlquery.Table
	index int
	key   int    // index of the key column, or -1
	used  []bool // columns that any part of the query reads
	// joined marks the columns that are compared with something other than a literal. A copy indexes them,
	// because SQLite may build no automatic index for a correlated subquery.
	joined  []bool
	equated []bool // columns that must equal something
	ordered []bool // columns that textOrder watches
	form    form

	rows       int64 // that lookups have returned
	lookups    int
	lookupTime time.Duration
}

func newTable(index int, t *sqlquery.Table) *table {
	key := slices.IndexFunc(t.Columns, func(c sqlquery.Column) bool { return c.Name == sqlquery.KeyColumn })
	n := len(t.Columns)
	return &table{Table: t, index: index, key: key, used: make([]bool, n), joined: make([]bool, n), equated: make([]bool, n)}
}

func (t *table) create() string {
	var columns []string
	for _, c := range t.Columns {
		// SQLite would give the type ANY numeric affinity.
		columns = append(columns, sqlquery.Quote(c.Name)+" "+strings.TrimPrefix(string(c.Type), string(sqlquery.Any)))
	}
	return fmt.Sprintf("CREATE TABLE %s (%s)", sqlquery.Quote(t.Name), strings.Join(columns, ", "))
}

func (t *table) createVirtual(name string) string {
	return fmt.Sprintf("CREATE VIRTUAL TABLE %s USING weir(%d)", name, t.index)
}

// tableHandle is the C form of a table.
type tableHandle struct {
	_     sqlite.Tsqlite3_vtab
	index int
}

func registerModule(d *database) {
	module := alloc(d.tls, unsafe.Sizeof(sqlite.Tsqlite3_module{}))
	*at[sqlite.Tsqlite3_module](module) = sqlite.Tsqlite3_module{
		FiVersion: 1, FxCreate: callback(connect), FxConnect: callback(connect), FxBestIndex: callback(bestIndex),
		FxDisconnect: callback(disconnect), FxDestroy: callback(disconnect),
		FxOpen: callback(openCursor), FxClose: callback(closeCursor), FxFilter: callback(filter),
		FxNext: callback(next), FxEof: callback(eof), FxColumn: callback(column), FxRowid: callback(rowid),
	}
	sqlite.Xsqlite3_create_module(d.tls, d.db, d.text("weir"), module, 0) // if it fails, so does creating a table
}

func connect(tls *libc.TLS, db, _ uintptr, argc int32, argv, out, _ uintptr) int32 {
	index, err := strconv.Atoi(libc.GoString(view[uintptr](argv, argc)[argc-1]))
	if err != nil { // the query names the module itself
		return sqlite.SQLITE_ERROR
	}
	handle := alloc(tls, unsafe.Sizeof(tableHandle{}))
	at[tableHandle](handle).index, *at[uintptr](out) = index, handle
	return sqlite.Xsqlite3_declare_vtab(tls, db, current.text(current.tables[index].create()))
}

func disconnect(tls *libc.TLS, handle uintptr) int32 {
	libc.Xfree(tls, handle)
	return sqlite.SQLITE_OK
}

// plan is one way to read a table at one place in the query.
type plan struct {
	table   *table
	used    []bool
	byKey   bool
	literal bool // the key is compared with a constant in the query's text
	scanned bool
}

func isLiteral(tls *libc.TLS, info uintptr, constraint int) bool {
	return sqlite.Xsqlite3_vtab_rhs_value(tls, info, int32(constraint), current.scratch) == sqlite.SQLITE_OK
}

// bestIndex offers a lookup by key, or a scan. It leaves every constraint for SQLite to check again.
func bestIndex(tls *libc.TLS, handle, address uintptr) int32 {
	t, info := current.tables[at[tableHandle](handle).index], at[sqlite.Tsqlite3_index_info](address)
	p := &plan{table: t, used: make([]bool, len(t.Columns))}
	for i := range p.used {
		if info.FcolUsed>>min(i, 63)&1 != 0 { // the last bit stands for all further columns
			p.used[i], t.used[i] = true, true
		}
	}
	// These costs make SQLite prefer a large copied table as an inner loop.
	info.FestimatedCost, info.FestimatedRows = 1e7, 1e6
	for i, c := range view[sqlite.Tsqlite3_index_constraint](info.FaConstraint, info.FnConstraint) {
		if c.Fusable == 0 || c.FiColumn < 0 {
			continue
		}
		literal := isLiteral(tls, address, i)
		switch c.Fop {
		case sqlite.SQLITE_INDEX_CONSTRAINT_EQ, sqlite.SQLITE_INDEX_CONSTRAINT_IS:
			t.equated[c.FiColumn] = true
			fallthrough
		case sqlite.SQLITE_INDEX_CONSTRAINT_LT, sqlite.SQLITE_INDEX_CONSTRAINT_LE, sqlite.SQLITE_INDEX_CONSTRAINT_GT, sqlite.SQLITE_INDEX_CONSTRAINT_GE:
			t.joined[c.FiColumn] = t.joined[c.FiColumn] || !literal
		}
		if c.Fop == sqlite.SQLITE_INDEX_CONSTRAINT_EQ && t.Keyed && !p.byKey && int(c.FiColumn) == t.key &&
			strings.EqualFold(libc.GoString(sqlite.Xsqlite3_vtab_collation(tls, address, int32(i))), "BINARY") {
			view[sqlite.Tsqlite3_index_constraint_usage](info.FaConstraintUsage, info.FnConstraint)[i].FargvIndex = 1
			p.byKey, p.literal = true, literal
			info.FestimatedCost, info.FestimatedRows = 1e3, 1
		}
	}
	info.FidxNum = int32(len(current.run.plans))
	current.run.plans = append(current.run.plans, p)
	return sqlite.SQLITE_OK
}
