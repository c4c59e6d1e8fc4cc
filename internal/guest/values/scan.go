package values

import (
	"math/bits"
	"unsafe"
)

// text is JSON input. Its methods take the index of a token and return the index after it, or
// declined. They are used instead of a tokenizer library, because jx and jsontext take longer to
// tokenize an order than this package takes to convert it (BenchmarkOrders in functions/wasm).
type text []byte

const declined = -1

// at returns the byte at an index, or 0, which starts no token, if there is none.
func (s text) at(i int) byte {
	if uint(i) < uint(len(s)) {
		return s[i]
	}
	return 0
}

func (s text) space(i int) int {
	for uint(i) < uint(len(s)) && s[i] <= ' ' && (s[i] == ' ' || s[i] == '\n' || s[i] == '\t' || s[i] == '\r') {
		i++
	}
	return i
}

func (s text) literal(i int, want string) int {
	if end := i + len(want); i >= 0 && end <= len(s) && string(s[i:end]) == want {
		return end
	}
	return declined
}

const ones, highs = 0x0101010101010101, 0x8080808080808080

// wordAt reads 8 bytes. The caller has checked that they are within the capacity of b.
// Tests use their whole address space as guest memory, so the bytes can span allocations.
//
//go:nocheckptr
func wordAt(b []byte, i int) uint64 {
	return le.Uint64((*[8]byte)(unsafe.Add(unsafe.Pointer(unsafe.SliceData(b)), i))[:])
}

// putWordAt writes 8 bytes. The caller has checked that they are within b.
func putWordAt(b []byte, i int, w uint64) {
	le.PutUint64((*[8]byte)(unsafe.Add(unsafe.Pointer(unsafe.SliceData(b)), i))[:], w)
}

// special sets the high bit of the first byte of w that is a quote, a backslash, a control
// character or not ASCII. Higher bits are undefined.
func special(w uint64) uint64 {
	return (w | (w ^ 2*ones - '!'*ones) | (w ^ '\\'*ones - ones)) & highs
}

// plain skips printable ASCII other than quotes and backslashes, eight bytes at a time.
func (s text) plain(i int) int {
	for ; i >= 0 && i+8 <= len(s); i += 8 {
		if m := special(wordAt(s, i)); m != 0 {
			return i + bits.TrailingZeros64(m)/8
		}
	}
	for i < len(s) && s[i] >= ' ' && s[i] < 0x80 && s[i] != '"' && s[i] != '\\' {
		i++
	}
	return i
}

// string skips a string, and reports whether it is ASCII without escapes.
func (s text) string(i int) (end int, plain bool) {
	if s.at(i) != '"' {
		return declined, false
	}
	for i++; i+8 <= len(s); i += 8 { // as in plain, which is too large to be inlined
		if m := special(wordAt(s, i)); m != 0 {
			if i += bits.TrailingZeros64(m) / 8; s[i] == '"' {
				return i + 1, true
			}
			break
		}
	}
	if i = s.plain(i); s.at(i) == '"' {
		return i + 1, true
	}
	for ; s.at(i) >= ' '; i = s.plain(i + 1) {
		switch {
		case s[i] == '"':
			return i + 1, false
		case s[i] != '\\':
			for s.at(i+1) >= 0x80 {
				i++
			}
		case s.at(i+1) == 'u' && i+6 <= len(s) && hex4(s[i+2:]) >= 0:
			i += 5
		case unescaped[s.at(i+1)] != 0:
			i++
		default:
			return declined, false
		}
	}
	return declined, false
}

// digits skips one or more digits and returns their value, which is exact for up to 19 of them.
func (s text) digits(i int) (end int, n uint64) {
	for end = i; uint(end) < uint(len(s)) && s[end]-'0' <= 9; end++ {
		n = n*10 + uint64(s[end]-'0')
	}
	if end == i {
		end = declined
	}
	return end, n
}

func (s text) number(i int) int {
	if s.at(i) == '-' {
		i++
	}
	if s.at(i) == '0' {
		i++
	} else {
		i, _ = s.digits(i)
	}
	if s.at(i) == '.' {
		i, _ = s.digits(i + 1)
	}
	if s.at(i)|0x20 == 'e' {
		if i++; s.at(i) == '+' || s.at(i) == '-' {
			i++
		}
		i, _ = s.digits(i)
	}
	return i
}

// open enters an array or object, and reports whether it has a member. In ASCII, a closing bracket
// is its opening bracket plus 2.
func (s text) open(i int, bracket byte) (next int, more bool) {
	if s.at(i) != bracket {
		return declined, false
	}
	if i = s.space(i + 1); s.at(i) == bracket+2 {
		return i + 1, false
	}
	return i, true
}

// next moves from the end of a member to the next member, or past the closing bracket.
func (s text) next(i int, bracket byte) (next int, more bool) {
	switch i = s.space(i); s.at(i) {
	case ',':
		return s.space(i + 1), true
	case bracket + 2:
		return i + 1, false
	}
	return declined, false
}

// tight reports whether there is a separator at i with no space after it. Unlike next and colon,
// it is inlined.
func (s text) tight(i int, separator byte) bool { return s.at(i) == separator && s.at(i+1) > ' ' }

// colon moves from the end of a name to its value.
func (s text) colon(i int) int {
	if i = s.space(i); s.at(i) != ':' {
		return declined
	}
	return s.space(i + 1)
}

// skip validates any value, and counts its members if it is an array or object.
func (s text) skip(i, depth int) (end int, members uint64) {
	switch first := s.at(i); first {
	case '"':
		i, _ = s.string(i)
	case 't':
		i = s.literal(i, "true")
	case 'f':
		i = s.literal(i, "false")
	case 'n':
		i = s.literal(i, "null")
	case '[', '{':
		if depth >= maxDepth {
			return declined, 0
		}
		more := false
		for i, more = s.open(i, first); more; {
			if members++; first == '{' {
				if i, _ = s.string(i); s.tight(i, ':') {
					i++
				} else {
					i = s.colon(i)
				}
			}
			if s.at(i) == '"' {
				i, _ = s.string(i)
			} else {
				i, _ = s.skip(i, depth+1)
			}
			if s.tight(i, ',') {
				i++
			} else {
				i, more = s.next(i, first)
			}
		}
	default:
		i = s.number(i)
	}
	return i, members
}
