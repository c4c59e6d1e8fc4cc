package values

import (
	"bytes"
	"strconv"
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

// appendUnescaped appends the content of a valid JSON string, whose text is valid UTF-8.
func appendUnescaped(b, s []byte) []byte {
	for {
		plain, rest, found := bytes.Cut(s, []byte{'\\'})
		if b = append(b, plain...); !found {
			return b
		}
		if rest[0] != 'u' {
			b, s = append(b, escaped[strings.IndexByte(escapeLetters, rest[0])]), rest[1:]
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

func hex4(s []byte) rune {
	n, _ := strconv.ParseUint(view(s[:4]), 16, 16) // validated by text.string
	return rune(n)
}

// verbatim marks the ASCII characters that encoding/json writes without an escape.
var verbatim = func() (table [256]bool) {
	for c := ' '; c < 0x80; c++ {
		table[c] = c != '"' && c != '\\' && c != '<' && c != '>' && c != '&'
	}
	return table
}()

// escape writes the content of a string.
func (e *encoder) escape(s string) {
	const digits = "0123456789abcdef"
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
				e.appended(append(e.tail(), '\\', 'u', digits[r>>12], digits[r>>8&15], digits[r>>4&15], digits[r&15]))
			}
			done = i + size
		}
		i += size
	}
	e.write(s[done:])
}
