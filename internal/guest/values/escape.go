package values

import (
	"bytes"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/weir-run/weir/sdk/abi"
)

// The characters that have a short escape, and the letters of those escapes.
const (
	escaped       = "\"\\\b\f\n\r\t/"
	escapeLetters = `"\bfnrt/`
)

const hexDigits = "0123456789abcdef"

// appendUnescaped appends the content of a valid JSON string, whose text is valid UTF-8.
func appendUnescaped(b, s []byte) []byte {
	for {
		plain, rest, found := bytes.Cut(s, []byte{'\\'})
		if b = append(b, plain...); !found {
			return b
		}
		if rest[0] != 'u' {
			b, s = append(b, unescaped[rest[0]]), rest[1:]
			continue
		}
		r := hex4(rest[1:])
		if s = rest[5:]; utf16.IsSurrogate(r) && bytes.HasPrefix(s, []byte(`\u`)) {
			if pair := utf16.DecodeRune(r, hex4(s[2:])); pair != utf8.RuneError {
				r, s = pair, s[6:]
			}
		}
		b = utf8.AppendRune(b, r) // U+FFFD for half a pair
	}
}

// unescaped has the character for each of escapeLetters, and 0 for other bytes.
var unescaped = func() (table [256]byte) {
	for i := range len(escaped) {
		table[escapeLetters[i]] = escaped[i]
	}
	return table
}()

// hex4 returns the value of 4 hexadecimal digits, or -1.
func hex4(s []byte) (r rune) {
	for _, c := range s[:4] {
		switch {
		case c-'0' <= 9:
			r = r<<4 | rune(c-'0')
		case c|0x20-'a' < 6:
			r = r<<4 | rune(c|0x20-'a'+10)
		default:
			return -1
		}
	}
	return r
}

// asciiEscape reads the escape of an ASCII character other than NUL, and declines anything else.
func (s text) asciiEscape(i int) (c byte, end int) {
	r, size := rune(unescaped[s.at(i+1)]), 2
	if s.at(i+1) == 'u' && i+6 <= len(s) {
		r, size = hex4(s[i+2:]), 6
	}
	if s.at(i) != '\\' || r <= 0 || r >= utf8.RuneSelf {
		return 0, declined
	}
	return byte(r), i + size
}

// asciiEscapes has the escape of each ASCII character in its low bytes, and the length in the highest.
var asciiEscapes = func() (table [utf8.RuneSelf]uint64) {
	for c := range table {
		escape := `\u00` + string([]byte{hexDigits[c>>4], hexDigits[c&15]})
		if at := strings.IndexByte(escaped, byte(c)); at >= 0 {
			escape = `\` + escapeLetters[at:at+1]
		}
		table[c] = shorten(escape).words[0] | uint64(len(escape))<<56
	}
	return table
}()

// verbatim marks the ASCII characters that encoding/json writes without an escape.
var verbatim = func() (table [256]bool) {
	for c := ' '; c < 0x80; c++ {
		table[c] = c != '"' && c != '\\' && c != '<' && c != '>' && c != '&'
	}
	return table
}()

// escape writes the content of a string.
func (e *encoder) escape(s string) {
	done := 0
	for i := 0; i < len(s) && e.failure == 0; {
		if verbatim[s[i]] {
			i++
			continue
		}
		r, size := utf8.DecodeRuneInString(s[i:])
		if size == 1 && r == utf8.RuneError {
			e.mark()
		}
		if size == 1 || r == '\u2028' || r == '\u2029' {
			e.write(s[done:i])
			if at := strings.IndexByte(escaped, s[i]); at >= 0 {
				e.appended(append(e.tail(), '\\', escapeLetters[at]))
			} else if r == utf8.RuneError && e.layout.flags&abi.LayoutPlainReplacement != 0 {
				e.write(string(utf8.RuneError))
			} else {
				e.appended(append(e.tail(), '\\', 'u', hexDigits[r>>12], hexDigits[r>>8&15], hexDigits[r>>4&15], hexDigits[r&15]))
			}
			done = i + size
		}
		i += size
	}
	e.write(s[done:])
}
