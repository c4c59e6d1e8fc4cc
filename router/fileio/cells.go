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
	untrimmed bool
	values    [][]byte // of the last row
	malformed bool     // text follows a closing quote
	unclosed  bool     // the last cell has no closing quote

	raw, unquoted []byte
	continued     []lineEnd // of the row's lines after the first
}

// readRow is read, with recovery from a stray quote: if the quoted lines look like rows of width
// cells, only the first line is invalid, and the others are read again.
func (c *cells) readRow(line []byte, more *lines, width int) ([]byte, error) {
	second, n := more.at, len(line)
	text, err := c.read(line, more)
	if err != nil || !c.malformed && !c.unclosed || len(c.continued) == 0 {
		return text, err
	}
	if c.looksLikeRows(text[n+1:], width) {
		more.unread(second, text[n+1:], c.continued)
		c.unclosed = true
		return text[:n], nil
	}
	if c.unclosed {
		return nil, unclosedQuote(second.line-1, more.maxBytes)
	}
	return text, nil
}

func unclosedQuote(line int64, maxBytes int) error {
	return unreadable("line %d: a quote is not closed within the file, or within %d bytes (invalid.maxBytes)", line, maxBytes)
}

// looksLikeRows reports whether most lines have width cells. Only the last may open a quote, so that
// no line is read again twice.
func (c *cells) looksLikeRows(text []byte, width int) bool {
	probe, balance := cells{delimiter: c.delimiter}, 0
	for line := range bytes.SplitSeq(text, []byte{'\n'}) {
		if probe.unclosed {
			return false
		}
		switch _, _ = probe.read(line, nil); {
		case probe.unclosed || len(probe.filled()) == 0:
		case probe.fits(width):
			balance++
		default:
			balance--
		}
	}
	return balance > 0 || balance == 0 && probe.unclosed
}

func (c *cells) fits(width int) bool { return len(c.values) >= width && len(c.filled()) <= width }

// read splits the row that starts with line, and returns its whole text. If a quoted cell has line
// breaks, read takes further lines from more, unless that is nil.
func (c *cells) read(line []byte, more *lines) (_ []byte, err error) {
	c.raw, c.unquoted, c.values, c.continued = append(c.raw[:0], line...), c.unquoted[:0], c.values[:0], c.continued[:0]
	c.malformed, c.unclosed = false, false
	for rest, found := c.raw, true; found; {
		cell := rest
		if c.delimiter != ' ' {
			cell = bytes.TrimLeft(cell, " ")
		}
		start, quoted := len(c.unquoted), len(cell) > 0 && cell[0] == '"'
		if quoted {
			if rest, err = c.readQuoted(cell[1:], more); err != nil {
				return nil, err
			}
		}
		if cell, rest, found = bytes.Cut(rest, []byte{c.delimiter}); quoted {
			c.malformed = c.malformed || len(bytes.TrimSpace(cell)) > 0
			cell = c.unquoted[start:]
		} else if !c.untrimmed {
			cell = bytes.TrimSpace(cell)
		}
		if len(c.values) <= maxColumns {
			c.values = append(c.values, cell)
		} else if len(cell) > 0 { // one cell too many is enough to reject the row
			c.values[maxColumns] = cell
		}
	}
	return c.raw, nil
}

// readQuoted appends a cell to unquoted, and returns the text after its closing quote.
func (c *cells) readQuoted(rest []byte, more *lines) ([]byte, error) {
	for {
		part, after, closed := bytes.Cut(rest, []byte{'"'})
		c.unquoted = append(c.unquoted, part...)
		if len(after) > 0 && after[0] == '"' {
			c.unquoted, rest = append(c.unquoted, '"'), after[1:]
			continue
		}
		if c.unclosed = !closed; closed || more == nil || len(c.continued) > 0 && len(c.raw) > more.maxBytes {
			return after, nil
		}
		lineBreak := endLF
		if c.untrimmed {
			lineBreak = more.ending
		}
		line, err := more.next()
		if errors.Is(err, io.EOF) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		c.unquoted, c.raw = append(c.unquoted, lineBreak.String()...), append(append(c.raw, '\n'), line...)
		rest, c.continued = c.raw[len(c.raw)-len(line):], append(c.continued, more.end())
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

// detect selects the delimiter that splits a line into width cells, or else into the most cells.
func (c *cells) detect(line []byte, width int) {
	best, most := byte(','), 1
	for _, c.delimiter = range []byte("\t;,|") {
		switch _, _ = c.read(line, nil); {
		case c.malformed:
		case len(c.values) == width && width > 1:
			return
		case len(c.values) > most:
			best, most = c.delimiter, len(c.values)
		}
	}
	c.delimiter = best
}
