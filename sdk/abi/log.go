package abi

import (
	"strconv"
	"strings"
)

// logMark, the ASCII record separator, encloses the context of a log line.
const logMark = "\x1e"

// MaxLogKey is the number of bytes of a key that a log line keeps.
const MaxLogKey = 256

// LogContext identifies the origin of a log line. Any field may be empty.
type LogContext struct {
	Function string
	Key      string
	Source   string // file:line
}

// Append appends the prefix that attaches c to a line.
func (c LogContext) Append(b []byte) []byte {
	const digits = "0123456789abcdef"
	b = append(append(append(b, logMark...), c.Function...), ' ')
	for i := range min(len(c.Key), MaxLogKey) {
		b = append(b, digits[c.Key[i]>>4], digits[c.Key[i]&15])
	}
	return append(append(append(b, ' '), c.Source...), logMark...)
}

// CutLogContext splits a line into its context and text. If the line has no valid prefix, all of it
// is text.
func CutLogContext(line string) (c LogContext, text string) {
	rest, opened := strings.CutPrefix(line, logMark)
	prefix, text, closed := strings.Cut(rest, logMark)
	fields := strings.SplitN(prefix, " ", 3)
	if !opened || !closed || len(fields) != 3 || len(fields[1])%2 != 0 {
		return c, line
	}
	key := make([]byte, len(fields[1])/2)
	for i := range key { // encoding/hex would link fmt into guests
		n, err := strconv.ParseUint(fields[1][2*i:2*i+2], 16, 8)
		if err != nil {
			return c, line
		}
		key[i] = byte(n)
	}
	return LogContext{fields[0], string(key), fields[2]}, text
}
