package stdhost

import (
	"encoding/base64"
	"encoding/json"
	"math"
	"strconv"
)

const costBase64Byte, costFloat, costScanByte, costValidByte = 4, 500, 4, 12

// base64Encodings are strict, so that what they accept is valid for every guest.
var base64Encodings = [...]struct {
	last    string
	padding rune
	*base64.Encoding
}{
	{"+/", base64.StdPadding, base64.StdEncoding.Strict()},
	{"+/", base64.NoPadding, base64.RawStdEncoding.Strict()},
	{"-_", base64.StdPadding, base64.URLEncoding.Strict()},
	{"-_", base64.NoPadding, base64.RawURLEncoding.Strict()},
}

// base64For charges for a conversion and returns its encoding, or nil. Buffers: output, input, alphabet.
func (h *Host) base64For(padding rune, b *buffers) *base64.Encoding {
	const common = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
	if alphabet := b[2]; len(alphabet) == 64 && string(alphabet[:62]) == common && len(b[1]) <= maxCopied {
		for _, e := range base64Encodings {
			if e.padding == padding && e.last == string(alphabet[62:]) && h.spend(costBase64Byte*len(b[1])) {
				return e.Encoding
			}
		}
	}
	return nil
}

func (h *Host) encodeBase64(padding int32, b *buffers) int {
	e := h.base64For(padding, b)
	if e == nil {
		return Declined
	}
	h.scratch = e.AppendEncode(h.scratch[:0], b[1])
	return deliver(b[0], h.scratch)
}

// decodeBase64 leaves the output untouched if it declines, because guests may decode in place.
func (h *Host) decodeBase64(padding int32, b *buffers) int {
	e := h.base64For(padding, b)
	if e == nil {
		return Declined
	}
	h.scratch = append(h.scratch[:0], make([]byte, len(b[1]))...)
	n, err := e.Decode(h.scratch, b[1])
	if err != nil {
		h.Fuel += int64((costBase64Byte - 1) * max(len(b[1])-2*n, 0)) // the rest was not decoded
		return Declined
	}
	return deliver(b[0], h.scratch[:n])
}

// formatFloat takes (precision+1)<<8 | format. Buffers: the text, a float64. It declines extreme
// magnitudes, which take much longer.
func (h *Host) formatFloat(n int32, b *buffers) int {
	precision := int(n>>8) - 1
	if len(b[1]) != 8 || precision > 17 {
		return Declined
	}
	f := math.Float64frombits(le.Uint64(b[1]))
	if ordinary := math.Abs(f) > 1e-20 && math.Abs(f) < 1e20; !ordinary || !h.spend(costFloat) {
		return Declined
	}
	h.scratch = strconv.AppendFloat(h.scratch[:0], f, byte(n), precision, 64)
	return deliver(b[0], h.scratch)
}

// scanJSON returns where the valid object or array at the start of its buffer ends.
func (h *Host) scanJSON(_ int32, b *buffers) int {
	text := b[0][:min(len(b[0]), maxCopied)]
	n, closed := closingBracket(text)
	if h.spend(costScanByte*n) && closed && h.spend(costValidByte*n) && json.Valid(text[:n]) {
		return n
	}
	return Declined
}

// closingBracket returns how many bytes it read, and whether the last closes the first bracket.
func closingBracket(text []byte) (n int, closed bool) {
	depth, quoted := 0, false
	for ; n < len(text); n++ {
		switch c := text[n]; {
		case quoted && c == '\\':
			n++
		case quoted:
			quoted = c != '"'
		case c == '{' || c == '[':
			depth++
		case depth == 0 && c > ' ':
			return n, false
		case c == '"':
			quoted = true
		case c == '}' || c == ']':
			if depth--; depth == 0 {
				return n + 1, true
			}
		}
	}
	return len(text), false
}
