package fileio

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

const bufferBytes = 64 << 10

// cursor is the start of a line. Lines count from 1.
type cursor struct{ line, byte int64 }

// lines splits text at LF, CRLF or CR. Unlike bufio.Scanner, it continues after a long line.
type lines struct {
	text     *bufio.Reader
	maxBytes int
	guess    bool   // read a line that is not UTF-8 as Windows-1252, as Excel and Notepad save it
	at       cursor // the next line
	line     []byte
}

// next returns a line, which is valid until the next call. It cuts a line that exceeds maxBytes to
// maxBytes+1.
func (l *lines) next() ([]byte, error) {
	l.line = l.line[:0]
	for {
		if _, err := l.text.Peek(1); errors.Is(err, io.EOF) && len(l.line) > 0 {
			break
		} else if err != nil {
			return nil, err
		}
		buffered, _ := l.text.Peek(l.text.Buffered())
		part, _, _ := bytes.Cut(buffered, []byte{'\n'})
		part, _, cr := bytes.Cut(part, []byte{'\r'})
		l.line = append(l.line, part[:min(len(part), l.maxBytes+1-len(l.line))]...)
		if l.skip(min(len(part)+1, len(buffered))); cr {
			if following, _ := l.text.Peek(1); string(following) == "\n" {
				l.skip(1)
			}
		}
		if len(part) < len(buffered) {
			break
		}
	}
	if l.at.line++; len(l.line) > l.maxBytes {
		return l.line, nil
	}
	if l.guess && !utf8.Valid(l.line) {
		return charmap.Windows1252.NewDecoder().Bytes(l.line)
	}
	// Concatenated files have byte order marks in the middle, and DOS tools end a file with Ctrl-Z.
	return bytes.TrimSuffix(bytes.TrimPrefix(l.line, []byte("\uFEFF")), []byte{0x1A}), nil
}

// skip discards buffered bytes, which cannot fail.
func (l *lines) skip(n int) {
	_, _ = l.text.Discard(n)
	l.at.byte += int64(n)
}
