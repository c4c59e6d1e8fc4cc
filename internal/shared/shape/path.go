package shape

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// anyKey is the path segment for the keys of a map. A member named "*" is quoted.
const anyKey = ".*"

var (
	plainName    = regexp.MustCompile(`^[\w$-]{1,100}$`)
	firstSegment = regexp.MustCompile(`^(\[\]|\.\*|\.[\w$-]+|\["(\\.|[^"\\])*"\])`)
)

// Segment returns the part of a path that selects a member.
func Segment(name string) string {
	if plainName.MatchString(name) {
		return "." + name
	}
	return fmt.Sprintf("[%.100q]", name)
}

// split returns the segments of a path, or nil if it is malformed.
func split(path string) (segments []string) {
	rest, ok := strings.CutPrefix(path, "$")
	for ok && rest != "" {
		s := firstSegment.FindString(rest)
		segments, rest, ok = append(segments, s), rest[len(s):], s != ""
	}
	if !ok {
		return nil
	}
	return segments
}

// IsPath reports whether text is the path of a field.
func IsPath(text string) bool { return len(text) <= 2*maxPath && split(text) != nil }

// Generalize replaces the keys of maps in a path with ".*".
func (s *Shape) Generalize(path string) string {
	general, _ := s.follow(path)
	return general
}

// Hints reports whether a path leads through a type with its own decoder, which may read members that
// it does not declare.
func (s *Shape) Hints(path string) bool {
	_, hint := s.follow(path)
	return hint
}

func (s *Shape) follow(path string) (general string, hint bool) {
	segments := split(path)
	if s == nil || segments == nil {
		return path, false
	}
	at := s.root
	for i, step := range segments {
		forms, decodes := at.laidOut()
		hint = hint || decodes
		if step == "[]" {
			at = forms.items()
			continue
		}
		name := step[1:]
		if step[0] == '[' {
			name, _ = strconv.Unquote(step[1 : len(step)-1])
		}
		objects := forms.known()
		members, declared := objects.member(name)
		if at = members; declared {
			segments[i] = objects.step(name)
		}
	}
	return "$" + strings.Join(segments, ""), hint
}

// Values returns the members at a path in a JSON document.
func Values(document []byte, path string) (values [][]byte) {
	visit(decode(document), split(path), func(object map[string]any, name string) {
		values = append(values, encode(object[name]))
	})
	return values
}

// Without returns a JSON document without the members at a path.
func Without(document []byte, path string) []byte {
	return edit(document, path, func(object map[string]any, name string) { delete(object, name) })
}

// With returns a JSON document in which the members at a path have another value.
func With(document []byte, path string, value json.RawMessage) []byte {
	return edit(document, path, func(object map[string]any, name string) { object[name] = value })
}

func edit(document []byte, path string, change func(object map[string]any, name string)) []byte {
	root, found := decode(document), false
	visit(root, split(path), func(object map[string]any, name string) {
		change(object, name)
		found = true
	})
	if !found {
		return document
	}
	return encode(root)
}

// visit calls found for each member at a path.
func visit(value any, path []string, found func(object map[string]any, name string)) {
	if len(path) == 0 {
		return
	}
	if items, ok := value.([]any); ok && path[0] == "[]" {
		for _, item := range items {
			visit(item, path[1:], found)
		}
	}
	object, _ := value.(map[string]any)
	for _, name := range sortedKeys(object) {
		switch {
		case path[0] != anyKey && path[0] != Segment(name):
		case len(path) == 1:
			found(object, name)
		default:
			visit(object[name], path[1:], found)
		}
	}
}

// LastName returns the name of the member at which a path ends, or "".
func LastName(path string) string {
	segments := split(path)
	if len(segments) == 0 {
		return ""
	}
	switch last := segments[len(segments)-1]; {
	case last == anyKey || last == "[]":
		return ""
	case last[0] == '[':
		name, _ := strconv.Unquote(last[1 : len(last)-1])
		return name
	default:
		return last[1:]
	}
}
