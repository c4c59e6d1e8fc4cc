package fileio

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/internal/feed"
)

const (
	// maxTitleRows limits the search for the header.
	maxTitleRows  = 20
	maxBlankLines = 10_000
	maxColumns    = 16384 // as in Excel
)

type column struct {
	header string // as in the file
	name   []byte // as a JSON string
	kind   string
}

func (c column) numeric() bool {
	return c.kind == functions.ColumnNumber || c.kind == functions.ColumnInteger
}

// table converts CSV rows to JSON objects.
type table struct {
	cells   cells
	columns []column
	decimal string
	object  []byte
	survey  survey // used if decimal is not set

	compatibility string
	warnings      feed.Warnings
}

// readTable reads up to the header: the first row that has all declared columns.
func readTable(text *lines, spec *functions.FileSource) (*table, error) {
	t, delimiter := &table{decimal: spec.Decimal, cells: cells{untrimmed: spec.Untrimmed}}, spec.Delimiter
	text.until = int64(4*text.maxBytes + 1<<20)
	defer func() { text.until = 0 }()
	var missing []string // from the closest row
	for rows := 0; rows <= maxTitleRows; {
		start := text.at
		if start.line > maxBlankLines {
			return nil, unreadable("the first %d lines have no header; remove them", maxBlankLines)
		}
		line, err := text.next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		if hint, ok := bytes.CutPrefix(bytes.Trim(line, `"`), []byte("sep=")); ok && len(hint) == 1 { // Excel
			delimiter = cmp.Or(delimiter, string(hint))
			continue
		}
		if t.cells.detect(line, len(spec.ColumnNames)); delimiter != "" {
			t.cells.delimiter = delimiter[0]
		}
		if len(spec.ColumnNames) > 0 && len(bytes.TrimSpace(line)) > 0 {
			text.unread(start, line, []lineEnd{text.end()})
			for _, name := range spec.ColumnNames {
				t.columns = append(t.columns, column{name, appendString(nil, []byte(name)), spec.Columns[name]})
			}
			return t, nil
		}
		if line, err = t.cells.read(line, text); err != nil {
			return nil, err
		} else if t.cells.unclosed || t.cells.malformed && len(t.cells.continued) > 0 {
			return nil, unclosedQuote(start.line, text.maxBytes)
		}
		if len(t.cells.filled()) == 0 || len(bytes.TrimSpace(line)) == 0 || bytes.HasPrefix(line, []byte("#TYPE ")) { // PowerShell
			continue
		}
		if len(line) > text.maxBytes || len(t.cells.values) > maxColumns {
			return nil, unreadable("the header exceeds %d columns or %d bytes (invalid.maxBytes)", maxColumns, text.maxBytes)
		}
		lacks := t.setColumns(spec.Columns)
		if len(lacks) == 0 {
			return t, t.checkNames(text.at.line - 1)
		}
		if rows++; missing == nil || len(lacks) < len(missing) {
			missing = lacks
		}
	}
	if missing != nil {
		return nil, unreadable("the header lacks the columns %q; check columns and delimiter, or set columnNames if there is no header", missing)
	}
	return t, nil
}

// setColumns takes the last row as the header, and returns the declared columns that it lacks.
func (t *table) setColumns(declared map[string]string) (missing []string) {
	t.columns = nil
	var folded []string
	for i, cell := range t.cells.filled() {
		folded = append(folded, fold(string(cell)))
		name := cmp.Or(strings.TrimSpace(string(cell)), fmt.Sprint("column", i+1))
		t.columns = append(t.columns, column{header: string(cell), name: appendString(nil, []byte(name))})
	}
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		i := slices.IndexFunc(t.columns, func(c column) bool { return c.header == name })
		if i < 0 {
			i = slices.Index(folded, fold(name))
		}
		if i < 0 {
			missing = append(missing, name)
			continue
		}
		t.columns[i].name, t.columns[i].kind = appendString(nil, []byte(name)), declared[name]
	}
	return missing
}

// fold makes "Order ID", "order_id" and "orderId" equal.
func fold(name string) string {
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune(" \u00a0\n_-", r) {
			return -1
		}
		return r
	}, strings.ToLower(name))
}

func (t *table) checkNames(line int64) error {
	seen := map[string]bool{}
	for _, c := range t.columns {
		if seen[string(c.name)] {
			return unreadable("line %d: the header has column %.80s twice; rename one", line, c.name)
		}
		seen[string(c.name)] = true
	}
	return nil
}

// skips reports whether the last row is empty, or repeats the header as in concatenated files.
func (t *table) skips() bool {
	values := t.cells.filled()
	if t.cells.malformed || t.cells.unclosed {
		return false
	}
	return len(values) == 0 ||
		len(values) > 1 && slices.EqualFunc(values, t.columns, func(v []byte, c column) bool { return string(v) == c.header })
}

// toJSON converts the last row. The result is valid until the next call.
func (t *table) toJSON() (b []byte, err error) {
	values := t.cells.values
	switch {
	case t.cells.unclosed:
		return nil, errors.New("a quote is not closed; close it, and double each quote inside a quoted cell")
	case t.cells.malformed:
		return nil, errors.New("text follows the closing quote of a cell; double each quote inside a quoted cell")
	case !t.cells.fits(len(t.columns)):
		return nil, fmt.Errorf("the row has %d cells, but the header has %d; if the file starts with a title, declare columns", len(values), len(t.columns))
	}
	b = append(t.object[:0], '{')
	for i, c := range t.columns {
		if b, err = t.appendCell(append(append(b, c.name...), ':'), i, values[i]); err != nil {
			return nil, fmt.Errorf("column %s: %.80q %w", c.name, values[i], err)
		}
		b = append(b, ',')
	}
	t.object = append(b[:len(b)-1], '}')
	return t.object, nil
}

func (t *table) appendCell(b []byte, column int, cell []byte) ([]byte, error) {
	kind := t.columns[column].kind
	if kind == "" || kind == functions.ColumnString {
		return appendString(b, cell), nil
	}
	text := strings.ToLower(string(bytes.TrimSpace(cell)))
	switch {
	case slices.Contains([]string{"", "null", "na", "n/a", "#n/a", `\n`}, text):
		return append(b, "null"...), nil
	case t.columns[column].numeric():
		decimal, err := t.decimalFor(column, text)
		if err != nil {
			return nil, err
		}
		number, err := parseNumber(text, decimal)
		if kind == functions.ColumnInteger && strings.ContainsAny(number, ".e") {
			err = errors.New("is not an integer; declare the column as number")
		}
		return append(b, number...), err
	case slices.Contains([]string{"true", "t", "yes", "y", "1"}, text):
		return append(b, "true"...), nil
	case slices.Contains([]string{"false", "f", "no", "n", "0"}, text):
		return append(b, "false"...), nil
	}
	return nil, errors.New("is not true or false")
}

func appendString(b, text []byte) []byte {
	if !slices.ContainsFunc(text, func(c byte) bool { return c < ' ' || c == '"' || c == '\\' }) {
		return append(append(append(b, '"'), text...), '"')
	}
	quoted, _ := json.Marshal(string(text)) // a string cannot fail
	return append(b, quoted...)
}
