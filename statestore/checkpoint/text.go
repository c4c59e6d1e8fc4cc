package checkpoint

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// SealText appends a trailer line to text, which must end in a newline. The line has word, format,
// the text's length, and a CRC32C (8 hex digits) of everything before the checksum.
func SealText(word string, format int, text []byte) []byte {
	return append(text, trailer(word, format, text)...)
}

func trailer(word string, format int, text []byte) string {
	line := fmt.Sprintf("%s %d %d ", word, format, len(text))
	crc := crc32.Update(crc32.Checksum(text, castagnoli), castagnoli, []byte(line))
	return fmt.Sprintf("%s%08x\n", line, crc)
}

// lastLine is the last line of sealed text, line feed included.
func lastLine(b []byte) []byte {
	return b[bytes.LastIndexByte(bytes.TrimSuffix(b, []byte("\n")), '\n')+1:]
}

// OpenText reverses SealText. It returns ErrDamaged, or ErrNewer for a format above latest.
func OpenText(word string, latest int, b []byte) (text []byte, format int, err error) {
	text = b[:len(b)-len(lastLine(b))]
	last := string(b[len(text):])
	fields := strings.Fields(last)
	if len(fields) != 4 || fields[0] != word {
		return nil, 0, fmt.Errorf("%w: no trailer", ErrDamaged)
	}
	if format, err = strconv.Atoi(fields[1]); err != nil || format < 1 {
		return nil, 0, fmt.Errorf("%w: format %q", ErrDamaged, fields[1])
	}
	if last != trailer(word, format, text) {
		return nil, 0, fmt.Errorf("%w: its length or checksum does not match its trailer", ErrDamaged)
	}
	if format > latest {
		return nil, 0, fmt.Errorf("format %d, this weir reads up to %d: %w", format, latest, ErrNewer)
	}
	return text, format, nil
}
