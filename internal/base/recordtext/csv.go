package recordtext

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
)

var errQuote = errors.New("a quote is misplaced or not closed; put the whole cell in quotes, and double each quote inside it")

// csvReader splits rows as encoding/csv does. That package cannot limit the cells of a row, each of
// which costs it 80 bytes, and it copies a row 3 times.
type csvReader struct {
	lines *lineReader
	comma byte
	first int    // the line at which the row starts
	rest  []byte // of the current line
	text  []byte // the cells of the row, without their quotes
	ends  []int  // of the cells in text
}

// cells appends the row that starts at the current line. It trims the cells that have no quotes.
func (r *csvReader) cells(row []Field) ([]Field, error) {
	r.first, r.rest, r.text, r.ends = r.lines.number, r.lines.text, r.text[:0], r.ends[:0]
	for more := true; more; {
		if len(row) == maxFields {
			return nil, &FieldError{r.first, maxFields + 1, "the row has too many cells"}
		}
		if r.comma != '\t' {
			r.rest = bytes.TrimLeftFunc(r.rest, unicode.IsSpace)
		}
		f := Field{Cell: true, Line: r.lines.number, Column: len(row) + 1}
		r.rest, f.Quoted = bytes.CutPrefix(r.rest, []byte{'"'})
		read := r.plainCell
		if f.Quoted {
			read = r.quotedCell
		}
		err := read()
		r.rest, more = bytes.CutPrefix(r.rest, []byte{r.comma})
		if errors.Is(err, errQuote) || err == nil && !more && len(r.rest) > 0 {
			return nil, &FieldError{r.first, f.Column, errQuote.Error()}
		} else if err != nil {
			return nil, err
		}
		row, r.ends = append(row, f), append(r.ends, len(r.text))
	}
	start := 0
	for i, end := range r.ends {
		row[i].Value, start = r.text[start:end:end], end
	}
	return row, nil
}

func (r *csvReader) plainCell() error {
	cell, _, _ := bytes.Cut(r.rest, []byte{r.comma})
	r.rest = r.rest[len(cell):]
	if bytes.IndexByte(cell, '"') >= 0 {
		return errQuote
	}
	return r.lines.add(&r.text, bytes.TrimSpace(cell))
}

// quotedCell reads up to and including the closing quote.
func (r *csvReader) quotedCell() error {
	for {
		part, rest, quote := bytes.Cut(r.rest, []byte{'"'})
		rest, doubled := bytes.CutPrefix(rest, []byte{'"'})
		if doubled {
			part = r.rest[:len(part)+1]
		}
		r.rest = rest
		err := r.lines.add(&r.text, part)
		if err == nil && !quote {
			err = r.continueCell()
		}
		if err != nil || quote && !doubled {
			return err
		}
	}
}

// continueCell goes to the next line inside a quoted cell.
func (r *csvReader) continueCell() error {
	if len(r.text) >= maxRowBytes {
		return &FieldError{r.first, 1, fmt.Sprintf("a quote is not closed within %d MiB", maxRowBytes>>20)}
	}
	err := r.lines.next()
	if r.lines.ended && errors.Is(err, io.EOF) {
		return errQuote
	} else if err != nil {
		return err
	}
	r.rest = r.lines.text
	return r.lines.add(&r.text, []byte{'\n'})
}

func eachCSVRow(lines *lineReader, visit func([]Field) error) (err error) {
	r := &csvReader{lines: lines, text: []byte{}}
	r.comma = slices.MaxFunc([]byte(",;\t|"), func(a, b byte) int {
		return bytes.Count(lines.text, []byte{a}) - bytes.Count(lines.text, []byte{b})
	})
	if text := bytes.Trim(lines.text, `"`); string(text) == "sep="+string(r.comma) { // Excel
		err = lines.nextFilled()
	}
	var header []string
	var row []Field
	for ; err == nil; err = lines.nextFilled() {
		if row, err = r.cells(row[:0]); err != nil {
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
			return row[len(row)-1].Errorf("the row has %d cells, but the header has %d; start the file with the header, and quote cells that contain %q", len(row), len(header), r.comma)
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
