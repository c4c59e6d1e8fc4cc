package exactjson

import (
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/weir-run/weir/sdk/abi"
)

// Decoded returns a part of text that json.Unmarshal does not keep in a t, or nil. Members that t has
// no field for do not count. With keepText, neither do the numbers that [Unmarshal] keeps, and long
// reports whether there is one.
func Decoded(text []byte, t reflect.Type, keepText bool) (change *Change, long bool) {
	s := scanner{rest: string(text), keepText: keepText}
	change = s.value(s.token(), t)
	return change, s.long
}

// scanner reads valid JSON along with the type that receives it.
type scanner struct {
	rest           string
	keepText, long bool
}

// token returns the next bracket, string, number or literal.
func (s *scanner) token() string {
	text, n := s.rest, 1
	for isSeparator(text[0]) {
		text = text[1:]
	}
	switch text[0] {
	case '{', '}', '[', ']':
	case '"':
		for ; text[n] != '"'; n++ {
			if text[n] == '\\' {
				n++
			}
		}
		n++
	default:
		for n < len(text) && !isSeparator(text[n]) && text[n] != '}' && text[n] != ']' {
			n++
		}
	}
	s.rest = text[n:]
	return text[:n]
}

func isSeparator(c byte) bool { return c <= ' ' || c == ',' || c == ':' }

// value reads the value that starts with a token. t is nil if the value is ignored.
func (s *scanner) value(token string, t reflect.Type) *Change {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t != nil && (t.PkgPath() != "" || t.Kind() == reflect.Struct) && infoOf(t).unmarshals {
		if token == "{" {
			return besideUnmarshaler(s.skip(token), t)
		}
		t = nil
	}
	switch c := token[0]; {
	case c == '{':
		return s.object(t)
	case c == '[':
		return s.array(t)
	case t == nil, c > '9':
		return nil
	case c == '"':
		return checkString(token)
	}
	return s.number(token, t)
}

// skip returns the text of the value that starts with a token.
func (s *scanner) skip(token string) string {
	rest := s.rest
	_ = s.value(token, nil) // an ignored value has no changes
	return token + rest[:len(rest)-len(s.rest)]
}

// elementOf returns the type of a collection's elements.
func elementOf(t reflect.Type) reflect.Type {
	if t == nil || t.Kind() == reflect.Interface {
		return t
	}
	if k := t.Kind(); k == reflect.Slice || k == reflect.Array || k == reflect.Map {
		return t.Elem()
	}
	return nil
}

func (s *scanner) array(t reflect.Type) *Change {
	for i, token := 0, s.token(); token != "]"; i, token = i+1, s.token() {
		if t != nil && t.Kind() == reflect.Array && i == t.Len() {
			return (&Change{what: t.String() + " drops the JSON element", fix: "use a slice"}).inElement(i)
		}
		if change := s.value(token, elementOf(t)); change != nil {
			return change.inElement(i)
		}
	}
	return nil
}

func (s *scanner) object(t reflect.Type) *Change {
	for key := s.token(); key != "}"; key = s.token() {
		if change := s.member(key, t); change != nil {
			return change.inMember(unquote(key))
		}
	}
	return nil
}

func (s *scanner) member(key string, t reflect.Type) *Change {
	token := s.token()
	if t == nil || t.Kind() != reflect.Struct {
		if change := checkString(key); t != nil && change != nil {
			return change
		}
		if t != nil && t.Kind() == reflect.Map && isFloat(t.Key()) && !infoOf(t.Key()).unmarshals {
			if change := s.number(unquote(key), t.Key()); change != nil {
				return change
			}
		}
		return s.value(token, elementOf(t))
	}
	switch f := infoOf(t).lookup(unquote(key)); {
	case f == nil || token == "null":
		return s.value(token, infoOf(t).others)
	case f.omitted():
		return f.loss(t)
	case f.quoted && token[0] == '"' && strings.ContainsAny(token[1:2], "-0123456789"):
		return s.value(unquote(token), f.typ)
	default:
		return s.value(token, f.typ)
	}
}

func isFloat(t reflect.Type) bool { return t.Kind() == reflect.Float32 || t.Kind() == reflect.Float64 }

func (s *scanner) number(token string, t reflect.Type) *Change {
	const maxShown = 64
	name, bits, fix := "float64", 64, "use an integer type or json.Number"
	switch t.Kind() {
	case reflect.Float64:
		if strings.ContainsAny(token, ".eE") {
			fix = "use json.Number, and call its Float64 method to round it"
		}
	case reflect.Float32:
		name, bits, fix = "float32", 32, "use float64 or json.Number"
	case reflect.Interface:
		name = "any"
	default:
		return nil
	}
	f, err := strconv.ParseFloat(token, bits)
	if t.Kind() == reflect.Interface && s.keepText {
		s.long = s.long || abi.UntypedKeepsText(f, token)
		return nil
	}
	if err != nil || abi.FitsFloat(f, bits, token) {
		return nil
	}
	return &Change{what: name + " rounds the JSON number " + token[:min(len(token), maxShown)], fix: fix}
}

func unquote(token string) string {
	if !strings.Contains(token, `\`) {
		return token[1 : len(token)-1]
	}
	var content string
	_ = json.Unmarshal([]byte(token), &content) // the token is valid
	return content
}

// checkString finds invalid UTF-8 and unpaired surrogates in a quoted string.
func checkString(token string) *Change {
	valid := utf8.ValidString(token)
	for at := strings.IndexByte(token, '\\'); valid && at >= 0; at = strings.IndexByte(token, '\\') {
		length := len(`\n`)
		if first := escapedRune(token[at:]); utf16.IsSurrogate(first) {
			valid = utf16.DecodeRune(first, escapedRune(token[at+len(`\uD800`):])) != utf8.RuneError
			length = len(`\uD800\uDC00`)
		}
		token = token[min(at+length, len(token)):]
	}
	if valid {
		return nil
	}
	return &Change{what: "a string replaces invalid Unicode in the JSON", fix: "send valid UTF-8, or use json.RawMessage"}
}

// escapedRune returns the value of a \u escape at the start of s, or 0.
func escapedRune(s string) rune {
	if !strings.HasPrefix(s, `\u`) {
		return 0
	}
	n, _ := strconv.ParseUint(s[2:6], 16, 16) // the escape is valid
	return rune(n)
}
