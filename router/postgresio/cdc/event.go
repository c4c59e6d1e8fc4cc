package cdc

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pglogrepl"

	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

// row has the text of each column, or nil for NULL.
type row = [][]byte

// event is one message, in Debezium's terms.
type event struct {
	op            byte
	before, after row
	beforeIsKey   bool
	unchanged     []int // columns that after lacks
	origin        *origin
	invalid       error
}

// row returns the row that has the event's key. It is nil for a truncation.
func (e *event) row() row {
	if e.after != nil {
		return e.after
	}
	return e.before
}

// origin is a transaction or a snapshot.
type origin struct {
	time int64
	text []byte // the envelope from the middle of source to the value of op
}

// set takes the transaction ID 0 for a snapshot.
func (o *origin) set(transaction uint32, lsn pglogrepl.LSN, millis int64) {
	b := append(o.text[:0], `,"snapshot":"true"`...)
	if transaction != 0 {
		b = strconv.AppendUint(append(b[:0], `,"snapshot":"false","txId":`...), uint64(transaction), 10)
	}
	b = strconv.AppendUint(append(b, `,"lsn":`...), uint64(lsn), 10)
	b = strconv.AppendInt(append(b, `,"ts_ms":`...), millis, 10)
	b = strconv.AppendInt(append(b, `},"ts_ms":`...), millis, 10)
	o.time, o.text = millis, append(b, `,"op":"`...)
}

// relation encodes the events of a table with given columns.
type relation struct {
	setting string
	words   *words // nil in a snapshot
	copying bool
	source  []byte // the start of that field
	fields  []field
	key     []int   // columns, in the order of the index
	address []field // the same, sorted by name
}

type field struct {
	column int
	name   []byte // in JSON
	encode encoder
}

// newRelation uses only the names and columns of t. key has the names of its key columns.
func newRelation(ctx context.Context, s *session, t *table, p progress, key []string) (*relation, error) {
	text := func(s string) []byte { return appendString(nil, []byte(s)) }
	r := &relation{setting: p.Setting, copying: !p.Copied}
	r.source = fmt.Appendf(nil, `,"source":{"connector":"postgresql","db":%s,"schema":%s,"table":%s`, text(pgconnect.Database(s.settings)), text(t.Schema), text(t.Name))
	for i, c := range t.Columns {
		encode, err := s.types.encoder(ctx, s.db, c.Type)
		if err != nil {
			return nil, err
		}
		if s.settings.Text("values") == "text" {
			encode = appendString
		}
		r.fields = append(r.fields, field{i, text(c.Name), encode})
	}
	r.key = each(key, func(name string) int {
		return slices.IndexFunc(t.Columns, func(c column) bool { return c.Name == name })
	})
	if len(key) != len(p.Key) || slices.Contains(r.key, -1) {
		return nil, gap{fmt.Errorf("changes to table %s lack the key columns %s", p.Setting, strings.Join(key, ", "))}
	}
	for _, name := range slices.Sorted(slices.Values(p.Key)) {
		f := r.fields[r.key[slices.Index(p.Key, name)]]
		f.name = text(name)
		r.address = append(r.address, f)
	}
	return r, nil
}

func (r *relation) lacksKey(values row) bool {
	return slices.ContainsFunc(r.key, func(i int) bool { return values[i] == nil })
}

func (r *relation) hasOnlyKey(values row) bool {
	for i, value := range values {
		if value != nil && !slices.Contains(r.key, i) {
			return false
		}
	}
	return true
}

func (r *relation) sameKey(a, b row) bool {
	return !slices.ContainsFunc(r.key, func(i int) bool { return !bytes.Equal(a[i], b[i]) })
}

func (r *relation) appendEvent(b []byte, e *event) []byte {
	b = appendRow(append(b, `{"before":`...), r.fields, e.before, func(int) bool { return e.beforeIsKey })
	b = appendRow(append(b, `,"after":`...), r.fields, e.after, func(i int) bool { return slices.Contains(e.unchanged, i) })
	if len(e.unchanged) > 0 {
		b = append(b, `,"unchanged":[`...)
		for _, i := range e.unchanged {
			b = append(append(b, r.fields[i].name...), ',')
		}
		b[len(b)-1] = ']'
	}
	return append(append(append(b, r.source...), e.origin.text...), e.op, '"', '}')
}

// appendRow omits a column without a value if it is unknown rather than NULL. The key is always known.
func appendRow(b []byte, fields []field, values row, unknown func(column int) bool) []byte {
	if values == nil {
		return append(b, "null"...)
	}
	b = append(b, '{')
	for i := range fields {
		f := &fields[i]
		if value := values[f.column]; value != nil {
			b = append(f.encode(append(append(b, f.name...), ':'), value), ',')
		} else if !unknown(f.column) {
			b = append(append(b, f.name...), ":null,"...)
		}
	}
	b[len(b)-1] = '}'
	return b
}

// appendKey appends the key that format: debezium gives the row: the value of one column, or a JSON
// object as encoding/json writes it.
func (r *relation) appendKey(b []byte, values row) []byte {
	start := len(b)
	if len(r.address) > 1 {
		b = appendRow(b, r.address, values, func(int) bool { return false })
		if !bytes.ContainsAny(b[start:], "<>&\u2028\u2029") {
			return b
		}
		var escaped bytes.Buffer
		json.HTMLEscape(&escaped, b[start:])
		return append(b[:start], escaped.Bytes()...)
	}
	value := values[r.key[0]]
	switch b = r.address[0].encode(b, value); {
	case len(b) < start+2 || b[start] != '"':
		return b
	case bytes.IndexByte(b[start:], '\\') >= 0: // only unconverted text has escapes
		return append(b[:start], value...)
	}
	return append(b[:start], b[start+1:len(b)-1]...)
}

func (r *relation) appendCursor(b []byte, values row) []byte {
	b = append(b, '[')
	for _, i := range r.key {
		b = append(appendString(b, values[i]), ',')
	}
	b[len(b)-1] = ']'
	return b
}
