package registry

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"
	"unsafe"

	"github.com/weir-run/weir/internal/guest/values"
)

type jsonKind uint8

const (
	jsonNull jsonKind = iota
	jsonBool
	jsonNumber
	jsonString
	jsonArray
	jsonObject
)

func (k jsonKind) String() string {
	return []string{"null", "a boolean", "a number", "a string", "an array", "an object"}[k]
}

// token locates one value in JSON text. Its strings are views of that text, unless it has escapes.
type token struct {
	name        string // of an object's member
	text        string // the content of a string, or the source of any other value
	first, next *token // its first element or member, and the one after itself
	count       int32  // of its elements or members
	kind        jsonKind
}

// member returns the last member with a name, or a null.
func (v *token) member(name string) (found token) {
	for m := v.first; m != nil; m = m.next {
		if m.name == name {
			found = *m
		}
	}
	return found
}

// tokenStack is scratch memory for the members of all open objects.
type tokenStack []*token

// push returns n nil entries.
func (s *tokenStack) push(n int) []*token {
	*s = append(*s, make([]*token, n)...)
	return (*s)[len(*s)-n:]
}

func (s *tokenStack) pop(n int) { *s = (*s)[:len(*s)-n] }

// pushSorted pushes v.count entries, and returns the members by name. The last duplicate wins.
func (s *tokenStack) pushSorted(v *token) []*token {
	members := s.push(int(v.count))
	for i, m := len(members)-1, v.first; m != nil; i, m = i-1, m.next {
		members[i] = m
	}
	slices.SortStableFunc(members, func(a, b *token) int { return strings.Compare(a.name, b.name) })
	return slices.CompactFunc(members, func(a, b *token) bool { return a.name == b.name })
}

// tokenizer indexes JSON text, so that encoders can visit it in the order of a schema without
// building generic values (BenchmarkCodec).
type tokenizer struct {
	tokens []token // the current chunk; tokens never move
	stack  tokenStack
	lossy  bool // a string may have had invalid Unicode, which became U+FFFD

	validator values.Picker
	rest      string
	verbatim  bool // the whole text is UTF-8 without escapes
}

// tokenizers is a pool because all tasks share a Schema.
var tokenizers = sync.Pool{New: func() any { return new(tokenizer) }}

// parse returns the root of text. It is valid until the next call, or until text changes.
func (t *tokenizer) parse(text []byte) (*token, error) {
	if err := checkTreeSize(text); err != nil {
		return nil, err
	}
	if !t.validator.Scan(text) { // invalid, or very deep
		if _, err := parseJSON(text); err != nil {
			return nil, err
		}
	}
	clear(t.tokens)
	t.tokens, t.lossy, t.verbatim = t.tokens[:0], false, values.Verbatim(text)
	t.rest = unsafe.String(unsafe.SliceData(text), len(text))
	return t.value(), nil
}

// peek skips separators. Like the other methods, it relies on the text being valid.
func (t *tokenizer) peek() byte {
	for i := 0; ; i++ {
		if c := t.rest[i]; c > ' ' && c != ',' && c != ':' {
			t.rest = t.rest[i:]
			return c
		}
	}
}

func (t *tokenizer) value() *token {
	const maxChunk = 4096
	if len(t.tokens) == cap(t.tokens) {
		t.tokens = make([]token, 0, min(2*cap(t.tokens)+1, maxChunk))
	}
	t.tokens = t.tokens[:len(t.tokens)+1]
	v, c := &t.tokens[len(t.tokens)-1], t.peek()
	source, n := t.rest, 0
	switch c {
	case '"':
		v.kind, v.text = jsonString, t.string()
		return v
	case '{':
		v.kind = jsonObject
		n = t.children(v, '}')
	case '[':
		v.kind = jsonArray
		n = t.children(v, ']')
	case 'n':
		n = len("null")
	case 't', 'f':
		v.kind, n = jsonBool, len(strconv.FormatBool(c == 't'))
	default:
		for v.kind = jsonNumber; n < len(source) && inNumber(source[n]); {
			n++
		}
	}
	v.text, t.rest = source[:n], source[n:]
	return v
}

func inNumber(c byte) bool { return c >= '-' && c <= '9' || c == '+' || c == 'e' || c == 'E' }

// children reads an array or object, and returns the length of its text.
func (t *tokenizer) children(v *token, bracket byte) int {
	before := len(t.rest)
	t.rest = t.rest[1:]
	for link, name := &v.first, ""; t.peek() != bracket; v.count++ {
		if v.kind == jsonObject {
			name = t.string()
		}
		child := t.value()
		child.name, *link, link = name, child, &child.next
	}
	return before - len(t.rest) + 1
}

func (t *tokenizer) string() string {
	s := t.rest
	end := 1 + strings.IndexByte(s[1:], '"')
	if text := s[1:end]; t.verbatim || strings.IndexByte(text, '\\') < 0 && utf8.ValidString(text) {
		t.rest = s[end+1:]
		return text
	}
	for end = 1; s[end] != '"'; end++ {
		if s[end] == '\\' {
			end++
		}
	}
	text, err := strconv.Unquote(s[:end+1])
	if err != nil { // Go has neither \/ nor surrogates
		var decoded string
		_ = json.Unmarshal([]byte(s[:end+1]), &decoded) // the text is valid
		text = decoded
	}
	t.rest, t.lossy = s[end+1:], t.lossy || strings.Contains(text, "\uFFFD")
	return text
}

// tokenize converts a result of parseJSON.
func tokenize(v any) *token {
	text, _ := json.Marshal(v) // it came from JSON
	return (&tokenizer{rest: string(text)}).value()
}
