package values

import (
	"bytes"
	"unicode/utf8"
)

// Picker validates JSON and finds the values at a set of field paths in one pass, without
// allocating. The zero value has no paths. It is not safe for concurrent use.
type Picker struct {
	root   Field
	fields []*Field
}

// Field is the result for one path.
type Field struct {
	// JSON is a view of the value in the last input, or nil if the input has no such path.
	JSON []byte

	name     string
	children []*Field
}

// Add registers a path of object field names. The empty path selects the whole input.
func (p *Picker) Add(path []string) *Field {
	f := &p.root
	for _, name := range path {
		child := f.child(name)
		if child == nil {
			child = &Field{name: name}
			f.children, p.fields = append(f.children, child), append(p.fields, child)
		}
		f = child
	}
	return f
}

// Scan sets all fields from input. It returns false for invalid JSON, and for rare valid forms that
// need a full parser: very deep nesting, and repeated or escaped names along a path.
func (p *Picker) Scan(input []byte) bool {
	for _, f := range p.fields {
		f.JSON = nil
	}
	s := text(input)
	return s.space(p.root.scan(s, s.space(0))) == len(s)
}

func (f *Field) child(name string) *Field {
	for _, c := range f.children {
		if c.name == name {
			return c
		}
	}
	return nil
}

func (f *Field) scan(s text, start int) (end int) {
	if len(f.children) > 0 && s.at(start) == '{' {
		end = f.scanMembers(s, start)
	} else {
		end, _ = s.skip(start, 0)
	}
	if end != declined {
		f.JSON = s[start:end:end]
	}
	return end
}

func (f *Field) scanMembers(s text, start int) int {
	i, more := s.open(start, '{')
	for ; more; i, more = s.next(i, '{') {
		end, plain := s.string(i)
		if end == declined || !plain && !Verbatim(s[i:end]) {
			return declined
		}
		child := f.child(view(s[i+1 : end-1]))
		switch i = s.colon(end); {
		case child == nil:
			i, _ = s.skip(i, 0)
		case child.JSON == nil:
			i = child.scan(s, i)
		default:
			return declined
		}
	}
	return i
}

// Verbatim reports whether the text between the quotes of a JSON string equals its value.
func Verbatim(quoted []byte) bool { return bytes.IndexByte(quoted, '\\') < 0 && utf8.Valid(quoted) }
