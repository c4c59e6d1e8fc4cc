package values

import (
	"bytes"
	"encoding/json"
)

// EachField calls visit with the quoted name and the value of each member of a JSON object, as views
// of input. It reports whether input is a valid object and visit always returned true.
func EachField(input []byte, visit func(name, value []byte) bool) bool {
	s := text(input)
	if s.at(s.space(0)) != '{' {
		return false
	}
	i, more := s.open(s.space(0), '{')
	for ; more; i, more = s.next(i, '{') {
		end, _ := s.string(i)
		if end == declined || s.colon(end) == declined {
			return false
		}
		name, start := input[i:end], s.colon(end)
		if i, _ = s.skip(start, 0); i == declined { // invalid, or nested too deeply for skip
			var value json.RawMessage
			if json.NewDecoder(bytes.NewReader(input[start:])).Decode(&value) != nil {
				return false
			}
			i = start + len(value)
		}
		if !visit(name, input[start:i]) {
			return false
		}
	}
	return s.space(i) == len(s)
}
