package engine

import (
	"fmt"
	"unsafe"

	"modernc.org/libc"
	"modernc.org/libc/sys/types"
	sqlite "modernc.org/sqlite/lib"

	"github.com/weir-run/weir/internal/shared/sqlquery"
)

// transient is SQLITE_TRANSIENT: SQLite copies the value.
const transient = ^uintptr(0)

// at converts the address of C memory to a pointer.
func at[T any](address uintptr) *T { return *(**T)(unsafe.Pointer(&address)) }

// view returns C memory as a slice.
func view[T any](address uintptr, n int32) []T {
	if address == 0 {
		return nil
	}
	return unsafe.Slice(at[T](address), n)
}

// callback returns the C pointer of a top-level function, as modernc.org/libc represents it.
func callback[F any](f F) uintptr { return *(*uintptr)(unsafe.Pointer(&f)) }

// alloc returns zeroed C memory. Most of it is needed until the process exits, and is never freed.
func alloc(tls *libc.TLS, size uintptr) uintptr {
	address := libc.Xcalloc(tls, 1, types.Size_t(size))
	if address == 0 {
		panic("engine: out of memory")
	}
	return address
}

// database is a connection to a private temporary database.
type database struct {
	tls     *libc.TLS
	db      uintptr
	scratch uintptr // for variadic arguments and output parameters
	memory  int64
}

func open(memory int64) (*database, error) {
	tls := libc.NewTLS()
	d := &database{tls: tls, scratch: alloc(tls, 64), memory: memory}
	// The heap limit works only with memory statistics.
	code := sqlite.Xsqlite3_config(tls, sqlite.SQLITE_CONFIG_MEMSTATUS, libc.VaList(d.scratch, int32(1)))
	code |= sqlite.Xsqlite3_config(tls, sqlite.SQLITE_CONFIG_SINGLETHREAD, 0)
	sqlite.Xsqlite3_hard_heap_limit64(tls, memory)
	code |= sqlite.Xsqlite3_open_v2(tls, d.text(""), d.scratch, sqlite.SQLITE_OPEN_READWRITE|sqlite.SQLITE_OPEN_CREATE, 0)
	if d.db = *at[uintptr](d.scratch); code == sqlite.SQLITE_OK {
		// By default, a misspelled name in double quotes is a string.
		code = sqlite.Xsqlite3_db_config(tls, d.db, sqlite.SQLITE_DBCONFIG_DQS_DML, libc.VaList(d.scratch, int32(0), uintptr(0)))
	}
	if code != sqlite.SQLITE_OK {
		return nil, fmt.Errorf("open SQLite: error %d", code)
	}
	sqlite.Xsqlite3_limit(tls, d.db, sqlite.SQLITE_LIMIT_ATTACHED, 0)
	return d, d.exec("PRAGMA journal_mode = OFF; PRAGMA temp_store = FILE")
}

// text returns a C string.
func (d *database) text(s string) uintptr {
	address := alloc(d.tls, uintptr(len(s)+1))
	copy(view[byte](address, int32(len(s))), s)
	return address
}

func (d *database) exec(script string) error {
	if code := sqlite.Xsqlite3_exec(d.tls, d.db, d.text(script), 0, 0, 0); code != sqlite.SQLITE_OK {
		return d.failure(code)
	}
	return nil
}

// failure explains the result code of the last call.
func (d *database) failure(code int32) *sqlquery.Error {
	message := libc.GoString(sqlite.Xsqlite3_errmsg(d.tls, d.db))
	switch code {
	case sqlite.SQLITE_NOMEM, sqlite.SQLITE_TOOBIG:
		return sqlquery.Errorf(sqlquery.CodeLimit,
			"the query needs more than %d MiB of memory\nbuild smaller values, or raise the server's --sql-memory and its container's limit", d.memory>>20)
	case sqlite.SQLITE_FULL, sqlite.SQLITE_IOERR, sqlite.SQLITE_CANTOPEN:
		return sqlquery.Errorf(sqlquery.CodeLimit, "cannot write a temporary file: %s\ncheck the free space in the server's data directory", message)
	case sqlite.SQLITE_AUTH:
		message = readOnly
	}
	return sqlquery.Errorf(sqlquery.CodeInvalid, "%.500s", message)
}
