package postgresio

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/weir-run/weir/internal/guest/values"
	"github.com/weir-run/weir/router"
)

// operation is what a record does to the table.
type operation byte

const (
	insert operation = iota
	upsert
	remove
	removeIfSafe // becomes remove with a guard; see table.tombstoneGuard
)

// shape is an operation and its columns. Rows of one shape can share a statement.
type shape struct {
	class
	columns     []*column
	updateFirst bool   // see table.upsertSQL
	infallible  bool   // the database has no reason to refuse such a row, and no trigger sees it
	alone       bool   // a trigger would notice two rows of one function key in a statement
	copies      bool   // COPY has the same result
	guard       string // if set, precedes sql and fails if the rows must be refused
	denied      error  // why the role may not write these columns
	sql         string // takes an array for each column
}

// row is a decoded record.
type row struct {
	origin
	record []byte // as encoded in the outbox
	shape  *shape // nil if the record could not be decoded
	cells  int    // index of its first cell
	cause  error  // why it is refused
}

// cell locates a value in rowSet.text.
type cell struct {
	start, end      uint32
	present, filled bool // a null is present but not filled
}

// field is the column for a quoted JSON name, or nil if the field is ignored.
type field struct {
	name   string
	column *column
}

// rowSet decodes records. Its buffers are reused.
type rowSet struct {
	rows  []row
	cells []cell // one for each row and column
	text  []byte

	*decoding // for the record that is being added
	decodings []*decoding
	signature []byte
	encoded   []byte // for COPY
}

// decoding is what a rowSet remembers about one table.
type decoding struct {
	table  *table
	fields []field // of the previous record, which the next one usually repeats
	shapes map[string]*shape
}

func (s *rowSet) reset(tables []*table) {
	clear(s.rows)
	s.rows, s.cells, s.text, s.decodings = s.rows[:0], s.cells[:0], slices.Grow(s.text[:0], 1), nil
	for _, t := range tables {
		s.decodings = append(s.decodings, &decoding{table: t, shapes: map[string]*shape{}})
	}
}

// value returns nil for NULL.
func (s *rowSet) value(r *row, c *column) []byte {
	if at := s.cells[r.cells+c.index]; at.filled {
		return s.text[at.start:at.end]
	}
	return nil
}

// add decodes a record for the table at an index of those given to reset.
func (s *rowSet) add(table int, from origin, encoded []byte, record *router.EgressRecord) {
	s.decoding = s.decodings[table]
	r := row{origin: from, record: encoded, cells: len(s.cells)}
	s.cells = append(s.cells, make([]cell, len(s.table.Columns))...)
	op, err := s.decode(s.cells[r.cells:], record)
	if err == nil && op == insert && record.Repeated() {
		s.cells = s.cells[:r.cells]
		return
	}
	if r.cause = err; err == nil {
		r.shape = s.shapeOf(op, s.cells[r.cells:])
		r.cause = r.shape.denied
	}
	s.rows = append(s.rows, r)
}

func (s *rowSet) decode(cells []cell, record *router.EgressRecord) (operation, error) {
	t := s.table
	if record.Value == nil {
		return s.decodeTombstone(cells, record.Key)
	}
	if err := s.decodeObject(cells, record.Value); err != nil || len(t.key) == 0 {
		return insert, err
	}
	complete, defaulted, writable := true, false, true
	for _, c := range t.key {
		if !cells[c.index].present && !c.Generated {
			complete, defaulted, writable = complete && c.HasDefault, defaulted || c.HasDefault, writable && c.writable()
		}
	}
	switch {
	case !defaulted:
	case t.omittedKey == "record-key":
		complete = false
	case t.omittedKey == "default":
		return insert, nil
	case complete || !writable || len(t.splitKey(record.Key)) != len(t.key):
		return insert, t.ambiguousKey(record.Key) // an upsert could overwrite an unrelated row
	}
	if t.version != nil && !cells[t.version.index].filled {
		return 0, t.version.refuse(errors.New("the version is missing"))
	}
	if !complete {
		return upsert, s.decodeKey(cells, record.Key)
	}
	return upsert, nil
}

func (s *rowSet) decodeTombstone(cells []cell, key []byte) (operation, error) {
	switch t := s.table; {
	case len(t.key) == 0:
		return 0, fmt.Errorf("a tombstone cannot delete from %s, which has no primary key; set key to the columns of a unique index", t.Name)
	case !t.CanDelete:
		return 0, fmt.Errorf("a tombstone needs the DELETE privilege on %s", t.Name)
	case t.CascadesApart != "" && !t.cascadeDeletes:
		return 0, fmt.Errorf("the delete would cascade to %s, which the job writes in other transactions; "+
			"give both egresses the same url, tls and delivery, or set cascadeDeletes: true if deleted keys are not reused", t.CascadesApart)
	case !t.guardsTombstones, t.trustsTombstones, bytes.HasPrefix(key, []byte("{")) && t.splitKey(key) != nil:
		return remove, s.decodeKey(cells, key)
	}
	if err := s.decodeKey(cells, key); err != nil {
		return 0, fmt.Errorf("%w; %w", err, errIgnoredKey)
	}
	return removeIfSafe, nil
}

// ambiguousKey returns an error if a record's key could be the UUID that its row omits.
func (t *table) ambiguousKey(key []byte) error {
	c := t.key[0]
	if len(t.key) > 1 || c.Scalar != "uuid" || !c.writable() {
		return nil
	}
	if _, err := appendUUID(c, make([]byte, 0, 32), key, true); err != nil {
		return nil
	}
	return c.refuse(errors.New("it is not a field, and the record's key is a UUID; set omittedKey to record-key to upsert, or to default to append"))
}

func (c *column) refuse(err error) error {
	return fmt.Errorf("column %s (%s): %w", c.Quoted, c.Declared, err)
}

var errNotObject = errors.New("the value is not a JSON object with a field for each column to write")

func (s *rowSet) decodeObject(cells []cell, object []byte) (err error) {
	position, unicode := 0, utf8.Valid(object)
	valid := values.EachField(object, func(name, value []byte) bool {
		c := s.columnAt(position, name)
		switch position++; {
		case c == nil && !s.table.ignoreUnknown:
			err = fmt.Errorf("table %s has no column %.100s; add it, or set unknownFields: ignore", s.table.Name, name)
		case c == nil, string(value) == `{"$weir":"undefined"}`:
		case c.AlwaysIdentity && c.keyPosition > 0 && !isNull(value):
			err = c.refuse(errors.New("it is GENERATED ALWAYS; to upsert, make it GENERATED BY DEFAULT; to append, omit the field"))
		case !c.writable():
			if !isNull(value) && (!s.table.ignoreUnknown || !c.Generated && (c.keyPosition > 0 || !c.AlwaysIdentity)) {
				err = c.refuse(errors.New("it is generated, or lacks the INSERT privilege; omit the field"))
			}
		case !unicode && !utf8.Valid(value):
			err = c.refuse(errUnicode)
		default:
			err = s.set(cells, c, value)
		}
		return err == nil
	})
	if !valid && err == nil {
		return errNotObject
	}
	return err
}

func (s *rowSet) columnAt(position int, name []byte) *column {
	if position == len(s.fields) {
		s.fields = append(s.fields, field{})
	}
	f := &s.fields[position]
	if f.name != string(name) {
		text, _ := unquote(name) // an invalid name matches no column
		*f = field{string(name), s.table.column(string(text))}
	}
	return f.column
}

// set converts a JSON value for a column.
func (s *rowSet) set(cells []cell, c *column, value []byte) error {
	switch {
	case cells[c.index].present:
		return c.refuse(errors.New("two fields have its name"))
	case !isNull(value):
		text, err := c.appendValue(s.text, value)
		return s.fill(cells, c, text, err)
	case c.keyPosition > 0 && c.HasDefault: // an unset optional ID
	case c.NotNull && (!s.table.Triggers || c.keyPosition > 0): // a trigger may supply the value
		return c.refuse(errors.New("null violates its not-null constraint"))
	case c.keyPosition > 0:
		return c.refuse(errors.New("it is in the key, and null identifies no row"))
	default:
		cells[c.index].present = true
	}
	return nil
}

// fill records the result of a conversion that appended to s.text.
func (s *rowSet) fill(cells []cell, c *column, text []byte, err error) error {
	if err != nil {
		return c.refuse(err)
	}
	cells[c.index], s.text = cell{uint32(len(s.text)), uint32(len(text)), true, true}, text
	return nil
}

// decodeKey takes the missing columns of the key from a record's key.
func (s *rowSet) decodeKey(cells []cell, key []byte) error {
	columns := s.table.key
	if c := s.table.plainKeyColumn(cells, key); c != nil {
		if c.Scalar == "bytea" && !c.verbatim {
			return s.fill(cells, c, fmt.Appendf(s.text, `\x%x`, key), nil)
		}
		if !utf8.Valid(key) || bytes.IndexByte(key, 0) >= 0 {
			return c.refuse(errors.New("the record's key is not text"))
		}
		text, err := c.convert(c, s.text, key, true)
		if err == nil || key[0] != '{' && key[0] != '[' {
			return s.fill(cells, c, text, err)
		}
	}
	parts := s.table.splitKey(key)
	for i, c := range columns {
		if cells[c.index].present {
			continue
		}
		if len(parts) != len(columns) || parts[i] == nil || isNull(parts[i]) {
			return c.refuse(fmt.Errorf("it is in the key, but is not a field, and the record's key is not a JSON array or object of (%s)", list(columns, ", ", quotedName)))
		}
		if err := s.set(cells, c, parts[i]); err != nil {
			return err
		}
	}
	return nil
}

// plainKeyColumn returns the only missing key column, if a record's key can be its value.
func (t *table) plainKeyColumn(cells []cell, key []byte) (missing *column) {
	if len(key) == 0 || len(t.key) > 1 && bytes.ContainsAny(key, "[{") && json.Valid(key) {
		return nil
	}
	for _, c := range t.key {
		switch {
		case cells[c.index].present:
		case missing != nil || c.Array && !c.verbatim:
			return nil
		default:
			missing = c
		}
	}
	return missing
}

// splitKey returns the values in a JSON array or object in the order of the key, or nil.
func (t *table) splitKey(key []byte) (parts []json.RawMessage) {
	if !utf8.Valid(key) || json.Unmarshal(key, &parts) == nil {
		return parts
	}
	parts = make([]json.RawMessage, len(t.key))
	valid := values.EachField(key, func(name, value []byte) bool {
		text, _ := unquote(name) // an invalid name matches no column
		i := slices.Index(t.key, t.column(string(text)))
		if i < 0 || parts[i] != nil {
			return false
		}
		parts[i] = value
		return true
	})
	if !valid {
		return nil
	}
	return parts
}

func (s *rowSet) shapeOf(op operation, cells []cell) *shape {
	t := s.table
	s.signature = append(s.signature[:0], byte(op))
	for i := range cells {
		// In a new row, an absent value without a default is NULL. Writing that makes fewer shapes.
		if c := &t.Columns[i]; cells[i].present || op == insert && !c.HasDefault && c.writable() {
			s.signature = append(s.signature, 1)
		} else {
			s.signature = append(s.signature, 0)
		}
	}
	sh := s.shapes[string(s.signature)]
	if sh == nil {
		sh = t.newShape(op, s.signature[1:])
		s.shapes[string(s.signature)] = sh
	}
	return sh
}
