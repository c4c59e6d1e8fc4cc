package recordtext

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"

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
//
// A row takes at most twice its size. room is asked before a buffer grows, and may refuse.
func EachRow(in io.Reader, room func(bytes int) error, visit func([]Field) error) error {
	lines := &lineReader{room: room, in: bufio.NewReaderSize(transform.NewReader(in, unicode.BOMOverride(transform.Nop)), 64<<10)}
	err := lines.nextFilled()
	if err == nil && looksLikeJSON(string(bytes.TrimLeft(lines.text, " \t")[:1])) {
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
	room    func(bytes int) error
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
		if len(l.text)+len(part) > maxRowBytes {
			return &FieldError{l.number, 1, fmt.Sprintf("the line is longer than the limit of %d MiB", maxRowBytes>>20)}
		}
		if err := l.add(&l.text, part); err != nil {
			return err
		}
		l.afterCR = cr
		_, _ = l.in.Discard(min(len(part)+1, len(buffered))) // they are buffered
	}
	if bytes.IndexByte(l.text, 0) >= 0 {
		return &FieldError{l.number, 1, "the file is not text; decompress it, or save it as CSV or JSON Lines in UTF-8"}
	}
	// Concatenated files have byte order marks in the middle, and DOS tools end a file with Ctrl-Z.
	l.text = bytes.TrimSuffix(bytes.TrimPrefix(l.text, []byte("\uFEFF")), []byte{0x1A})
	return nil
}

// add appends to a buffer. It doubles the capacity, because append leaves 4 times a large buffer's
// size in garbage.
func (l *lineReader) add(buffer *[]byte, part []byte) error {
	if size := len(*buffer) + len(part); size > cap(*buffer) {
		size = max(size, min(2*cap(*buffer), maxRowBytes))
		if err := l.room(size); err != nil {
			return fmt.Errorf("line %d: %w", l.number, err)
		}
		*buffer = append(make([]byte, 0, size), *buffer...)
	}
	*buffer = append(*buffer, part...)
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
