package sqlquery

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/semaphore"
)

// chunkBytes is the size at which rows are passed to the engine.
const chunkBytes = 48 << 10

// Rows takes the rows of a scan. For each row, add one value per column and call End. Values of
// columns that the query does not use are dropped.
type Rows struct {
	ctx    context.Context
	used   []bool
	column int
	chunk  []byte
	full   chan<- []byte
	free   <-chan []byte
	room   *semaphore.Weighted // in full
}

// Uses reports whether the query uses a column.
func (r *Rows) Uses(column int) bool { return r.used[column] }

// skip adds NULL and returns true if the next column is not used.
func (r *Rows) skip() bool {
	if r.used[r.column] {
		return false
	}
	r.Null()
	return true
}

// Null adds NULL.
func (r *Rows) Null() {
	r.chunk = append(r.chunk, TagNull)
	r.column++
}

func (r *Rows) fixed(tag byte, bits uint64) {
	if !r.skip() {
		r.chunk = binary.LittleEndian.AppendUint64(append(r.chunk, tag), bits)
		r.column++
	}
}

func (r *Rows) sized(tag byte, b []byte) {
	if r.skip() {
		return
	}
	if tag == TagText && !utf8.Valid(b) {
		tag = TagBlob
	}
	r.chunk = append(binary.LittleEndian.AppendUint32(append(r.chunk, tag), uint32(len(b))), b...)
	r.column++
}

// Int adds an integer.
func (r *Rows) Int(n int64) { r.fixed(TagInteger, uint64(n)) }

// Float adds a floating-point number. SQLite reads NaN as NULL.
func (r *Rows) Float(f float64) { r.fixed(TagReal, math.Float64bits(f)) }

// Bool adds 1 or 0.
func (r *Rows) Bool(b bool) {
	if b {
		r.Int(1)
	} else {
		r.Int(0)
	}
}

// Text adds text, or a blob if b is not valid UTF-8.
func (r *Rows) Text(b []byte) { r.sized(TagText, b) }

// Blob adds a blob.
func (r *Rows) Blob(b []byte) { r.sized(TagBlob, b) }

// Optional adds text, or NULL if it is empty.
func (r *Rows) Optional(text string) {
	if text == "" {
		r.Null()
	} else {
		r.Text([]byte(text))
	}
}

// Time adds a time in UTC, as text that compares with the results of SQLite's date functions.
func (r *Rows) Time(t time.Time) {
	if !r.skip() {
		var room [32]byte
		r.Text(bytes.TrimSuffix(t.UTC().AppendFormat(room[:0], "2006-01-02 15:04:05.000"), []byte(".000")))
	}
}

// JSON adds a JSON scalar as the matching SQL value, so that numbers sort as numbers. It adds
// anything else as text.
func (r *Rows) JSON(b []byte) {
	if r.skip() {
		return
	}
	switch v := bytes.TrimSpace(b); {
	case len(v) == 0 || v[0] == '{' || v[0] == '[' || !json.Valid(v):
		r.Text(b)
	case v[0] == 'n':
		r.Null()
	case v[0] == 't' || v[0] == 'f':
		r.Bool(v[0] == 't')
	case v[0] != '"':
		r.number(v)
	case bytes.IndexByte(v, '\\') < 0:
		r.Text(v[1 : len(v)-1])
	default:
		var text string
		_ = json.Unmarshal(v, &text) // it is a valid string
		r.Text([]byte(text))
	}
}

// number adds a JSON number. An integer beyond int64 stays text, which loses no digit, unless it is
// also beyond uint64 and is how encoders print a float.
func (r *Rows) number(b []byte) {
	whole := !bytes.ContainsAny(b, ".eE")
	if whole {
		if n, err := strconv.ParseInt(string(b), 10, 64); err == nil {
			r.Int(n)
			return
		}
	}
	f, err := strconv.ParseFloat(string(b), 64)
	if err != nil || whole && (f > 0 && f <= math.MaxUint64 || strconv.FormatFloat(f, 'f', -1, 64) != string(b)) {
		r.Text(b)
	} else {
		r.Float(f)
	}
}

// End completes a row. It blocks while the engine is behind, and returns an error if the engine needs
// no more rows.
func (r *Rows) End() error {
	if r.column != len(r.used) {
		panic("sqlquery: a row has fewer values than its table has columns")
	}
	if r.column = 0; len(r.chunk) < chunkBytes {
		return nil
	}
	return r.flush(MoreChunks)
}

func (r *Rows) flush(trailer byte) error {
	r.chunk = append(r.chunk, trailer)
	if err := r.room.Acquire(r.ctx, weight(r.chunk)); err != nil {
		return err
	}
	r.full <- r.chunk
	select {
	case r.chunk = <-r.free:
	default:
		r.chunk = nil
	}
	return nil
}
