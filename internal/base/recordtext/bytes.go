package recordtext

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// Bytes is a key, value or header in JSON: a string if it is valid UTF-8, {"base64": "..."} if it
// is not, and null if it is nil.
type Bytes []byte

// MarshalJSON implements json.Marshaler.
func (b Bytes) MarshalJSON() ([]byte, error) {
	switch {
	case b == nil:
		return []byte("null"), nil
	case utf8.Valid(b):
		return json.Marshal(string(b))
	}
	return json.Marshal(map[string][]byte{"base64": b})
}

// UnmarshalJSON reverses MarshalJSON. Any other JSON value, such as a number or an object, stands
// for its own compact text.
func (b *Bytes) UnmarshalJSON(data []byte) error {
	switch data[0] {
	case 'n':
		*b = nil
		return nil
	case '"':
		var text string
		err := json.Unmarshal(data, &text)
		*b = Bytes(text)
		return err
	case '{':
		var fields map[string]json.RawMessage
		if json.Unmarshal(data, &fields) == nil && len(fields) == 1 && bytes.HasPrefix(fields["base64"], []byte(`"`)) {
			return json.Unmarshal(fields["base64"], (*[]byte)(b))
		}
	}
	var compact bytes.Buffer
	err := json.Compact(&compact, data)
	*b = compact.Bytes()
	return err
}
