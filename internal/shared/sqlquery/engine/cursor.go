package engine

import (
	"bytes"
	"encoding/binary"
	"math"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"
	"unsafe"

	"modernc.org/libc"
	sqlite "modernc.org/sqlite/lib"

	"github.com/weir-run/weir/internal/shared/sqlquery"
)

const (
	// maxScans limits the unfinished scans of a query. Each holds a key group in the parent's memory.
	maxScans = 4
	// freeLookups is the number of lookups in a table before Start.LookupBudget applies.
	freeLookups = 16
	// freeRows is the number of rows of a key that are no slower to read again than to find in a copy.
	freeRows = 16
	// rowTime is about how long SQLite takes to examine a row.
	rowTime = 100 * time.Nanosecond
)

// run is one attempt to execute a statement.
type run struct {
	plans    []*plan
	hashed   []*hashedPlan
	cursors  []*cursor
	scans    int              // unfinished
	keys     map[string]int64 // numbers for row IDs
	casts    bool             // something other than a table's column may have numeric affinity
	collates bool             // the statement may name a collation
	selects  int              // including subqueries
	copied   bool             // some table is not virtual

	// Why a callback has ended the run.
	copy    *table
	rescans bool
	err     error
}

func newRun(sql string, copied bool) *run {
	return &run{
		keys: map[string]int64{}, copied: copied, collates: strings.Contains(strings.ToLower(sql), "collate"),
		casts: regexp.MustCompile(`(?i)\b(cast|oid|rowid|_rowid_|sqlite_\w+)\b`).MatchString(sql),
	}
}

// needCopy ends the run, so that the next has a copy of the table.
func (r *run) needCopy(t *table) int32 {
	r.copy = t
	return sqlite.SQLITE_ERROR
}

// comparesAsText reports whether SQLite is certain to convert a number to text in a plan's
// comparison. If the number has numeric affinity, SQLite converts the key instead, and 42 also equals
// "042" and "42.0". A virtual table is not told the affinity.
func (r *run) comparesAsText(p *plan) bool {
	return !r.casts && (p.literal || len(r.cursors) == 1 && r.selects == 1 && !r.copied)
}

// cursor iterates over the rows of a scan or lookup.
type cursor struct {
	plan   *plan
	key    []byte
	scan   int // its ID, while more chunks follow
	chunks int // fetched so far

	memory uintptr // from SQLite, so that it counts toward the limit
	room   int
	chunk  []byte // in memory
	values []int  // offsets of the current row's values
	end    int    // offset of the next row
	row    int64
	eof    bool
}

// cursorHandle is the C form of a cursor.
type cursorHandle struct {
	_     sqlite.Tsqlite3_vtab_cursor
	index int
}

func cursorOf(handle uintptr) *cursor { return current.run.cursors[at[cursorHandle](handle).index] }

func openCursor(tls *libc.TLS, _, out uintptr) int32 {
	r, handle := current.run, alloc(tls, unsafe.Sizeof(cursorHandle{}))
	at[cursorHandle](handle).index, *at[uintptr](out) = len(r.cursors), handle
	r.cursors = append(r.cursors, &cursor{})
	return sqlite.SQLITE_OK
}

func closeCursor(tls *libc.TLS, handle uintptr) int32 {
	c := cursorOf(handle)
	c.cancel()
	sqlite.Xsqlite3_free(tls, c.memory)
	current.run.cursors[at[cursorHandle](handle).index] = nil
	libc.Xfree(tls, handle)
	return sqlite.SQLITE_OK
}

func (c *cursor) cancel() {
	if c.scan != 0 {
		current.parent.send(sqlquery.Message{Cancel: c.scan})
		current.run.scans--
		c.scan, c.plan = 0, nil
	}
}

func filter(tls *libc.TLS, handle uintptr, planIndex int32, _ uintptr, _ int32, argv uintptr) int32 {
	c, r := cursorOf(handle), current.run
	p := r.plans[planIndex]
	c.cancel()
	if p.scanned || r.scans == maxScans {
		return r.needCopy(p.table)
	}
	if !p.byKey {
		p.scanned = true
		return c.start(p, nil)
	}
	if r.collates && r.selects > 1 { // bestIndex is not told the collation in key IN (SELECT ...)
		return r.needCopy(p.table)
	}
	value := sqlite.Xsqlite3_value_dup(tls, *at[uintptr](argv)) // reading a number's bytes changes it
	if value == 0 {
		return sqlite.SQLITE_NOMEM
	}
	defer sqlite.Xsqlite3_value_free(tls, value)
	kind := sqlite.Xsqlite3_value_type(tls, value)
	if (kind == sqlite.SQLITE_INTEGER || kind == sqlite.SQLITE_FLOAT) && !r.comparesAsText(p) {
		return r.needCopy(p.table)
	}
	key := view[byte](sqlite.Xsqlite3_value_blob(tls, value), sqlite.Xsqlite3_value_bytes(tls, value))
	if kind == sqlite.SQLITE_NULL || utf8.Valid(key) == (kind == sqlite.SQLITE_BLOB) { // no key is such a value
		c.eof = true
		return sqlite.SQLITE_OK
	}
	return c.lookUp(p, key)
}

func (c *cursor) lookUp(p *plan, key []byte) int32 {
	t, cached := p.table, c.plan == p && c.chunks == 1 && bytes.Equal(c.key, key)
	if !cached || c.row > freeRows {
		if t.lookups++; t.lookups > freeLookups && t.lookupTime+time.Duration(t.rows)*rowTime > current.LookupBudget {
			return current.run.needCopy(t)
		}
	}
	if cached {
		c.end, c.row = 0, 0
		return c.advance()
	}
	started := time.Now()
	code := c.start(p, append([]byte{}, key...))
	t.lookupTime += time.Since(started)
	return code
}

func (c *cursor) start(p *plan, key []byte) int32 {
	current.parent.scans++
	current.run.scans++
	c.plan, c.key, c.scan, c.chunks, c.row, c.values = p, key, current.parent.scans, 0, 0, make([]int, len(p.used))
	return c.fetch(&sqlquery.Fetch{Scan: c.scan, Table: p.table.index, Used: p.used, Key: key})
}

// fetch moves to the first row of the next chunk.
func (c *cursor) fetch(f *sqlquery.Fetch) int32 {
	current.parent.send(sqlquery.Message{Fetch: f})
	chunk, err := sqlquery.ReadFrame(current.parent.in, c.allocate)
	if err != nil {
		current.run.err = err
		return sqlite.SQLITE_ERROR
	}
	c.chunk, c.end = chunk[:len(chunk)-1], 0
	if c.chunks++; chunk[len(chunk)-1] == sqlquery.LastChunk {
		c.scan = 0
		current.run.scans--
	}
	return c.advance()
}

func (c *cursor) allocate(n int) ([]byte, error) {
	if n > c.room {
		sqlite.Xsqlite3_free(current.tls, c.memory)
		if c.memory, c.room = sqlite.Xsqlite3_malloc64(current.tls, uint64(n)), n; c.memory == 0 {
			return nil, current.failure(sqlite.SQLITE_NOMEM)
		}
	}
	return view[byte](c.memory, int32(n)), nil
}

func (c *cursor) advance() int32 {
	if c.eof = c.end == len(c.chunk); c.eof {
		if c.scan != 0 {
			return c.fetch(&sqlquery.Fetch{Scan: c.scan})
		}
		return sqlite.SQLITE_OK
	}
	for i := range c.values {
		switch c.values[i] = c.end; c.chunk[c.end] {
		case sqlquery.TagNull:
			c.end++
		case sqlquery.TagInteger, sqlquery.TagReal:
			c.end += 1 + 8
		default:
			c.end += 1 + 4 + int(binary.LittleEndian.Uint32(c.chunk[c.end+1:]))
		}
	}
	c.row++
	if c.plan.byKey {
		c.plan.table.rows++
	} else {
		current.parent.rows++
	}
	return sqlite.SQLITE_OK
}

func next(_ *libc.TLS, handle uintptr) int32 { return cursorOf(handle).advance() }

func eof(_ *libc.TLS, handle uintptr) int32 { return libc.Bool32(cursorOf(handle).eof) }

func column(tls *libc.TLS, handle, result uintptr, i int32) int32 {
	c := cursorOf(handle)
	offset, le := c.values[i], binary.LittleEndian
	switch body := c.chunk[offset+1:]; c.chunk[offset] {
	case sqlquery.TagInteger:
		sqlite.Xsqlite3_result_int64(tls, result, int64(le.Uint64(body)))
	case sqlquery.TagReal:
		sqlite.Xsqlite3_result_double(tls, result, math.Float64frombits(le.Uint64(body)))
	case sqlquery.TagText:
		current.order.observe(c.plan.table, int(i), body[4:4+le.Uint32(body)])
		sqlite.Xsqlite3_result_text(tls, result, c.memory+uintptr(offset+1+4), int32(le.Uint32(body)), transient)
	case sqlquery.TagBlob:
		sqlite.Xsqlite3_result_blob(tls, result, c.memory+uintptr(offset+1+4), int32(le.Uint32(body)), transient)
	}
	return sqlite.SQLITE_OK
}

// rowid lets SQLite recognize a row that it finds twice, for OR or RIGHT JOIN. A scan cannot give a row
// the same ID as a lookup does.
func rowid(_ *libc.TLS, handle, out uintptr) int32 {
	c, r := cursorOf(handle), current.run
	if !c.plan.byKey {
		return r.needCopy(c.plan.table)
	}
	if r.keys[string(c.key)] == 0 {
		r.keys[string(c.key)] = int64(len(r.keys) + 1)
	}
	*at[int64](out) = r.keys[string(c.key)]<<32 | c.row
	return sqlite.SQLITE_OK
}
