package recordtext

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	// maxRowBytes bounds the memory for one row, which may hold a large map.
	maxRowBytes = 64 << 20
	maxFields   = 16384 // as in Excel
)

// EachRow calls visit with the fields of each row of JSON Lines or of CSV with a header, whichever
// the first line is. The fields are valid during the call. Invalid input is a *FieldError.
func EachRow(in io.Reader, visit func([]Field) error) error {
	lines := &lineReader{in: bufio.NewReaderSize(transform.NewReader(in, unicode.BOMOverride(transform.Nop)), 64<<10)}
	err := lines.nextFilled()
	if err == nil && looksLikeJSON(string(lines.text)) {
		err = eachObject(lines, visit)
	} else if err == nil {
		err = eachCSVRow(lines, visit)
	}
	if lines.ended && errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// lineReader splits at LF, CRLF or CR. bufio.Scanner would search a long line again after each read.
type lineReader struct {
	in      *bufio.Reader
	text    []byte
	number  int
	afterCR bool
	ended   bool
}

func (l *lineReader) next() error {
	l.text = l.text[:0]
	l.number++
	for complete := false; !complete; {
		_, err := l.in.Peek(1)
		l.ended = err == io.EOF
		if l.ended && len(l.text) > 0 {
			break
		} else if err != nil {
			return err
		}
		buffered, _ := l.in.Peek(l.in.Buffered())
		part, _, lf := bytes.Cut(buffered, []byte{'\n'})
		part, _, cr := bytes.Cut(part, []byte{'\r'})
		complete = cr || lf && (len(part) > 0 || !l.afterCR)
		l.text, l.afterCR = append(l.text, part...), cr
		_, _ = l.in.Discard(min(len(part)+1, len(buffered))) // they are buffered
		if len(l.text) > maxRowBytes {
			return &FieldError{l.number, 1, fmt.Sprintf("the line is longer than the limit of %d MiB", maxRowBytes>>20)}
		}
	}
	if bytes.IndexByte(l.text, 0) >= 0 {
		return &FieldError{l.number, 1, "the file is not text; decompress it, or save it as CSV or JSON Lines in UTF-8"}
	}
	// Concatenated files have byte order marks in the middle, and DOS tools end a file with Ctrl-Z.
	l.text = bytes.TrimSuffix(bytes.TrimPrefix(l.text, []byte("\uFEFF")), []byte{0x1A})
	return nil
}

func (l *lineReader) nextFilled() error {
	for {
		if err := l.next(); err != nil || len(bytes.TrimSpace(l.text)) > 0 {
			return err
		}
	}
}

func eachObject(lines *lineReader, visit func([]Field) error) (err error) {
	var row []Field
	for ; err == nil; err = lines.nextFilled() {
		text := bytes.TrimLeft(lines.text, " \t")
		object := Field{Value: text, Line: lines.number, Column: 1 + len(lines.text) - len(text)}
		if !object.Is('{') {
			return object.Errorf("not a JSON object; write one object per line (jq -c '.[]' converts an array)")
		}
		if !json.Valid(text) {
			syntax, _ := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(struct{})))
			object.Column += int(syntax.Offset) - 1
			return object.Errorf("%v; write one complete JSON object per line", syntax)
		}
		row = row[:0]
		for f, err := range object.Members() {
			if err != nil || len(row) == maxFields {
				return cmp.Or(err, f.Errorf("the object has more than %d fields", maxFields))
			}
			row = append(row, f)
		}
		if len(row) == 0 {
			return object.Errorf("the object is empty")
		}
		if err := visit(row); err != nil {
			return err
		}
	}
	return err
}

// csvInput gives encoding/csv one line at a time. It keeps the current row's text, to limit its size
// and to tell which cells were quoted.
type csvInput struct {
	lines  *lineReader
	row    []byte
	starts []int // of the lines in row
	unread []byte
}

func (c *csvInput) addLine() {
	start := len(c.row)
	c.starts, c.row = append(c.starts, start), append(append(c.row, c.lines.text...), '\n')
	c.unread = c.row[start:]
}

func (c *csvInput) Read(b []byte) (int, error) {
	if len(c.unread) == 0 {
		if len(c.row) > maxRowBytes {
			return 0, &FieldError{c.lines.number + 1 - len(c.starts), 1, fmt.Sprintf("a quote is not closed within %d MiB", maxRowBytes>>20)}
		}
		if err := c.lines.next(); err != nil {
			return 0, err
		}
		c.addLine()
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// cells appends the row that starts at the current line. It trims the cells that have no quotes.
func (c *csvInput) cells(r *csv.Reader, row []Field) ([]Field, error) {
	c.row, c.starts = c.row[:0], c.starts[:0]
	c.addLine()
	number := c.lines.number
	record, err := r.Read()
	if _, invalid := errors.AsType[*csv.ParseError](err); invalid {
		err = &FieldError{number, len(record) + 1, "a quote is misplaced or not closed; put the whole cell in quotes, and double each quote inside it"}
	} else if len(record) > maxFields {
		err = &FieldError{number, maxFields + 1, "the row has too many cells"}
	}
	if err != nil {
		return nil, err
	}
	first, _ := r.FieldPos(0)
	for i, text := range record {
		line, column := r.FieldPos(i)
		quoted := c.row[c.starts[line-first]+column-1] == '"'
		if !quoted {
			text = strings.TrimSpace(text)
		}
		row = append(row, Field{Value: []byte(text), Cell: true, Quoted: quoted, Line: number + line - first, Column: i + 1})
	}
	return row, nil
}

func eachCSVRow(lines *lineReader, visit func([]Field) error) (err error) {
	input := &csvInput{lines: lines}
	r := csv.NewReader(input)
	r.Comma = slices.MaxFunc([]rune(",;\t|"), func(a, b rune) int {
		return bytes.Count(lines.text, []byte{byte(a)}) - bytes.Count(lines.text, []byte{byte(b)})
	})
	r.FieldsPerRecord, r.ReuseRecord, r.TrimLeadingSpace = -1, true, r.Comma != '\t'
	if text := bytes.Trim(lines.text, `"`); string(text) == "sep="+string(r.Comma) { // Excel
		err = lines.nextFilled()
	}
	var header []string
	var row []Field
	for ; err == nil; err = lines.nextFilled() {
		if row, err = input.cells(r, row[:0]); err != nil {
			return err
		}
		filled := row
		for len(filled) > 0 && len(filled[len(filled)-1].Value) == 0 {
			filled = filled[:len(filled)-1]
		}
		switch {
		case header == nil:
			for _, f := range filled {
				header = append(header, strings.TrimSpace(string(f.Value)))
			}
		case len(filled) == 0:
		case slices.EqualFunc(filled, header, func(f Field, name string) bool { return string(f.Value) == name }): // concatenated files
		case len(row) < len(header) || len(filled) > len(header):
			return row[len(row)-1].Errorf("the row has %d cells, but the header has %d; start the file with the header, and quote cells that contain %q", len(row), len(header), r.Comma)
		default:
			for i, name := range header {
				row[i].Name = name
			}
			if err := visit(row[:len(header)]); err != nil {
				return err
			}
		}
	}
	return err
}
