package sqlquery

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"time"
)

// The parent and the engine are the same executable, so their protocol has no version. A frame is a
// little-endian u32 length and a body. The parent sends a Start, and then answers each Fetch with a
// chunk. The engine's last Message has an Error, or a Result that is followed by a frame of its rows.

// EngineCommand is the argument with which an executable must call engine.Main.
const EngineCommand = "__run-sql"

// A chunk holds the values of whole rows, and then MoreChunks or LastChunk. A value is a tag, followed
// by 8 bytes for a number, or by a u32 length and the bytes of a text or blob.
const (
	TagNull byte = iota
	TagInteger
	TagReal
	TagText
	TagBlob
	MoreChunks
	LastChunk
)

// MaxResultBytes limits the rows of a result as JSON. The API's client reads up to twice as much.
const MaxResultBytes = 32 << 20

// Query is one statement.
type Query struct {
	SQL    string
	Params json.RawMessage // an array, an object by name, or empty
	Limit  int             // if positive, further rows are cut off and reported
}

// Start is the first frame.
type Start struct {
	Query
	Tables       []Table
	Memory, Disk int64
	// LookupBudget is the time in which a table could be copied. The engine does so after it has
	// spent as long on reading single keys.
	LookupBudget time.Duration
}

// Message is a frame from the engine. One field is set.
type Message struct {
	Fetch  *Fetch  `json:",omitempty"`
	Cancel int     `json:",omitempty"` // a scan that has not reached its last chunk
	Result *Result `json:",omitempty"`
	Error  *Error  `json:",omitempty"`
}

// Fetch asks for the next chunk of a scan. Only the first Fetch of a scan has the other fields.
type Fetch struct {
	Scan  int
	Table int
	Used  []bool // by column
	Key   []byte
}

// Result is the outcome of a query.
type Result struct {
	Columns   []string
	Rows      json.RawMessage `json:"-"` // an array of arrays
	Truncated bool
	Warnings  []string
}

// The codes of an Error, as in docs/reference/errors.md.
const (
	CodeInvalid = "sql-invalid"
	CodeLimit   = "sql-limit"
	CodeBusy    = "sql-busy"
)

// Error is a failure that the author of the query can act on.
type Error struct{ Code, Detail string }

func (e *Error) Error() string { return e.Detail }

// Errorf returns an Error.
func Errorf(code, format string, args ...any) *Error {
	return &Error{Code: code, Detail: fmt.Sprintf(format, args...)}
}

// WriteFrame writes one frame.
func WriteFrame(w io.Writer, body []byte) error {
	if _, err := w.Write(binary.LittleEndian.AppendUint32(nil, uint32(len(body)))); err != nil {
		return err
	}
	_, err := w.Write(body)
	return err
}

// ReadFrame reads one frame into memory from allocate, which must have the given length.
func ReadFrame(r io.Reader, allocate func(int) ([]byte, error)) ([]byte, error) {
	var header [4]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	body, err := allocate(int(binary.LittleEndian.Uint32(header[:])))
	if err == nil {
		_, err = io.ReadFull(r, body)
	}
	return body, err
}

func allocate(n int) ([]byte, error) {
	if n > MaxResultBytes {
		return nil, fmt.Errorf("frame of %d bytes is too large", n)
	}
	return make([]byte, n), nil
}

// Send writes a frame of JSON.
func Send(w io.Writer, value any) error {
	var body bytes.Buffer
	e := json.NewEncoder(&body)
	e.SetEscapeHTML(false) // a parameter's JSON becomes SQL text
	if err := e.Encode(value); err != nil {
		return err
	}
	return WriteFrame(w, body.Bytes())
}

// Receive reads a frame of JSON.
func Receive(r io.Reader, into any) error {
	body, err := ReadFrame(r, allocate)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}
