package tsbuild

import (
	"encoding/binary"
	"encoding/json"
	"net/url"
	"strings"
)

// lineTable converts a source map (ECMA-426) to a table that runtime/stack.ts can search without
// parsing. files is a JSON array of names. lines has a row of four uint32 wherever the source line
// changes: the bundle's line and column, the file's index, and its line. Positions start at 1.
func lineTable(sourceMap []byte) (files, lines []byte, err error) {
	var m struct {
		Sources  []string
		Mappings string
	}
	if err := json.Unmarshal(sourceMap, &m); err != nil {
		return nil, nil, err
	}
	for i, name := range m.Sources {
		if strings.HasPrefix(name, namespace+":") {
			m.Sources[i] = ""
		} else if plain, err := url.PathUnescape(name); err == nil {
			m.Sources[i] = plain
		}
	}
	file, sourceLine := 0, 1
	for line, segments := range strings.Split(m.Mappings, ";") {
		column, first := 1, true
		for segment := range strings.FieldsFuncSeq(segments, func(r rune) bool { return r == ',' }) {
			delta := decodeSegment(segment)
			column, file, sourceLine = column+delta[0], file+delta[1], sourceLine+delta[2]
			from := column
			if first {
				from, first = 0, false // covers the indentation too
			} else if delta[1] == 0 && delta[2] == 0 {
				continue
			}
			for _, n := range []int{line + 1, from, file, sourceLine} {
				lines = binary.LittleEndian.AppendUint32(lines, uint32(n))
			}
		}
	}
	files, err = json.Marshal(m.Sources)
	return files, lines, err
}

// decodeSegment returns the first three base64 VLQ numbers of a segment.
func decodeSegment(segment string) (fields [3]int) {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
	field, n, shift := 0, 0, 0
	for i := 0; i < len(segment) && field < len(fields); i++ {
		digit := strings.IndexByte(alphabet, segment[i])
		n |= digit & 31 << shift
		if shift += 5; digit&32 != 0 {
			continue
		}
		if fields[field] = n >> 1; n&1 != 0 {
			fields[field] = -fields[field]
		}
		field, n, shift = field+1, 0, 0
	}
	return fields
}
