package recordtext

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"strings"
	"unicode/utf8"
)

// Field is a CSV cell or a JSON value, with its place in a file.
type Field struct {
	Name  string
	Value []byte
	// Cell is true for the text of a CSV cell, and Quoted if that was in quotes.
	Cell, Quoted bool
	// Column counts cells in CSV, and bytes in JSON.
	Line, Column int

	inCell bool // JSON in a cell, whose members have the cell's column
}

// FieldError is invalid input with its place.
type FieldError struct {
	Line, Column int
	Reason       string
}

func (e *FieldError) Error() string {
	return fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Reason)
}

// Errorf returns a *FieldError at the field's place.
func (f Field) Errorf(format string, args ...any) error {
	return &FieldError{f.Line, f.Column, fmt.Sprintf(format, args...)}
}

// NoKeyError is a *FieldError for input without the key's field.
type NoKeyError struct{ error }

func (e *NoKeyError) Unwrap() error { return e.error }

// Lacks returns the error for a row that starts with f, and has no field for the key.
func (f Field) Lacks(key string) error {
	return &NoKeyError{f.Errorf("there is no field %q, and the first is %.80q; name the key's field with --key-field, and start a CSV file with its header", key, f.Name)}
}

// JSON parses a cell as JSON. Other fields are valid JSON already.
func (f Field) JSON() (_ Field, ok bool) {
	if !f.Cell {
		return f, true
	}
	f.Value, f.Cell, f.inCell = bytes.TrimSpace(f.Value), false, true
	return f, json.Valid(f.Value)
}

// Is reports whether the field is a JSON value that starts with a character, such as { or ".
func (f Field) Is(first byte) bool { return !f.Cell && len(f.Value) > 0 && f.Value[0] == first }

// Text returns the content of a cell or a JSON string. ok is false for other values, and for text
// that is not valid Unicode.
func (f Field) Text() (text []byte, ok bool) {
	if f.Cell || !f.Is('"') {
		return f.Value, f.Cell && utf8.Valid(f.Value)
	}
	if bytes.IndexByte(f.Value, '\\') < 0 {
		return f.Value[1 : len(f.Value)-1], utf8.Valid(f.Value)
	}
	var s string
	err := json.Unmarshal(f.Value, &s)
	replaced := strings.Count(s, "\uFFFD") // Unmarshal substitutes it for half of a surrogate pair
	if replaced > 0 {
		replaced -= bytes.Count(f.Value, []byte("\uFFFD")) + bytes.Count(bytes.ToLower(f.Value), []byte(`\ufffd`))
	}
	return []byte(s), err == nil && replaced <= 0
}

// Members yields the members of a JSON object or the elements of an array. Unlike encoding/json, it
// keeps their places and any repeated names. The error is for a name that is not valid Unicode.
func (f Field) Members() iter.Seq2[Field, error] {
	return func(yield func(Field, error) bool) {
		rest := f.Value[1:]
		next := func() Field {
			rest = bytes.TrimLeft(rest, " \t\r\n,:")
			m := Field{Value: rest[:valueLength(rest)], Line: f.Line, Column: f.Column, inCell: f.inCell}
			if !f.inCell {
				m.Column += len(f.Value) - len(rest)
			}
			rest = rest[len(m.Value):]
			return m
		}
		for m := next(); len(m.Value) > 0; m = next() {
			var err error
			if f.Is('{') {
				name, ok := m.Text()
				if !ok {
					err = m.Errorf("the name %.80q is not valid Unicode; save the file as UTF-8", name)
				}
				m = next()
				m.Name = string(name)
			}
			if !yield(m, err) {
				return
			}
		}
	}
}

// valueLength measures the first value in the rest of a valid JSON object or array.
func valueLength(b []byte) int {
	depth, quoted := 0, false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
		case depth == 0 && (c <= ' ' || c == ',' || c == ':' || c == '}' || c == ']'):
			return i
		case c == '}' || c == ']':
			depth--
		}
	}
	return len(b)
}
