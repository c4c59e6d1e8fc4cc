package fileio

import (
	"bytes"
	"errors"
	"io"
)

// cells splits CSV rows as spreadsheets do: a quote is special only at the start of a cell.
// encoding/csv either rejects 5" disk, or lets an unclosed quote swallow the file without an error.
type cells struct {
	delimiter byte
	values    [][]byte // of the last row
	malformed bool     // text follows a closing quote

	raw, unquoted []byte
}

// read splits the row that starts with line, and returns its whole text. If a quoted cell has line
// breaks, read takes further lines from more, unless that is nil.
func (c *cells) read(line []byte, more *lines) (_ []byte, err error) {
	c.raw, c.unquoted, c.values, c.malformed = append(c.raw[:0], line...), c.unquoted[:0], c.values[:0], false
	for rest, found := c.raw, true; found; {
		var cell []byte
		if c.delimiter != ' ' {
			rest = bytes.TrimLeft(rest, " ")
		}
		start, quoted := len(c.unquoted), len(rest) > 0 && rest[0] == '"'
		if quoted {
			if rest, err = c.readQuoted(rest[1:], more); err != nil {
				return nil, err
			}
		}
		cell, rest, found = bytes.Cut(rest, []byte{c.delimiter})
		if cell = bytes.TrimSpace(cell); quoted {
			c.malformed = c.malformed || len(cell) > 0
			cell = c.unquoted[start:]
		}
		c.values = append(c.values, cell)
	}
	return c.raw, nil
}

// readQuoted appends a cell to unquoted, and returns the text after its closing quote.
func (c *cells) readQuoted(rest []byte, more *lines) ([]byte, error) {
	for breaks := int64(0); ; {
		part, after, closed := bytes.Cut(rest, []byte{'"'})
		c.unquoted = append(c.unquoted, part...)
		if len(after) > 0 && after[0] == '"' {
			c.unquoted, rest = append(c.unquoted, '"'), after[1:]
			continue
		}
		if closed || more == nil {
			return after, nil
		}
		breaks++
		opened := more.at.line - breaks
		line, err := more.next()
		if errors.Is(err, io.EOF) || len(c.raw) > more.maxBytes {
			return nil, unreadable("line %d: a quote is not closed within the file, or within %d bytes (invalid.maxBytes)", opened, more.maxBytes)
		} else if err != nil {
			return nil, err
		}
		c.unquoted, c.raw = append(c.unquoted, '\n'), append(append(c.raw, '\n'), line...)
		rest = c.raw[len(c.raw)-len(line):]
	}
}

// filled returns the last row without the empty cells at its end.
func (c *cells) filled() [][]byte {
	values := c.values
	for len(values) > 0 && len(values[len(values)-1]) == 0 {
		values = values[:len(values)-1]
	}
	return values
}

// detect selects the delimiter that splits a header into the most cells.
func (c *cells) detect(header []byte) {
	best, most := byte(','), 1
	for _, c.delimiter = range []byte("\t;,|") {
		if _, _ = c.read(header, nil); !c.malformed && len(c.values) > most {
			best, most = c.delimiter, len(c.values)
		}
	}
	c.delimiter = best
}
