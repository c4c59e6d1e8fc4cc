package fileio

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"slices"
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
	ending   ending // of the last line
	until    int64  // if set, reading beyond this byte is an error

	replay     []byte    // lines to return again, joined by LF
	replayEnds []lineEnd // one for each of them
}

// ending is a kind of line break.
type ending uint8

const (
	endLF ending = iota
	endCR
	endCRLF
)

func (e ending) String() string { return [...]string{"\n", "\r", "\r\n"}[e] }

type lineEnd struct {
	byte   int64 // where the next line starts
	ending ending
}

func (l *lines) end() lineEnd { return lineEnd{l.at.byte, l.ending} }

// unread makes next return the lines from a cursor again. An earlier replay must have ended.
func (l *lines) unread(from cursor, text []byte, ends []lineEnd) {
	l.at, l.replay, l.replayEnds = from, bytes.Clone(text), slices.Clone(ends)
}

func (l *lines) replayed() (line []byte) {
	line, l.replay, _ = bytes.Cut(l.replay, []byte{'\n'})
	end := l.replayEnds[0]
	l.at, l.ending, l.replayEnds = cursor{l.at.line + 1, end.byte}, end.ending, l.replayEnds[1:]
	return line
}

// next returns a line, which is valid until the next call. It cuts a line that exceeds maxBytes to
// maxBytes+1.
func (l *lines) next() ([]byte, error) {
	if len(l.replayEnds) > 0 {
		return l.replayed(), nil
	}
	l.line, l.ending = l.line[:0], endLF
	for {
		if l.until > 0 && l.at.byte > l.until {
			return nil, unreadable("the first row does not end within %d bytes; check format and invalid.maxBytes", l.until)
		}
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
			l.ending = endCR
			if following, _ := l.text.Peek(1); string(following) == "\n" {
				l.skip(1)
				l.ending = endCRLF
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
