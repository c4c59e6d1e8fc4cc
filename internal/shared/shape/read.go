package shape

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxReadWork limits the forms that are tried for each byte of a value, because nested unions multiply.
const maxReadWork = 1 << 10

// formats has the texts that a decoder might accept for each format. Others are not checked.
var formats = map[string]*regexp.Regexp{
	`"date"`:      regexp.MustCompile(`^\d{4}-\d\d-\d\d$|^-?[\d.]+$`),
	`"date-time"`: regexp.MustCompile(`^\d{4}-\d\d-\d\d[Tt _]\d\d:\d\d|^-?[\d.]+$`),
	`"time"`:      regexp.MustCompile(`^\d\d:\d\d`),
	`"uuid"`:      regexp.MustCompile(`^(urn:uuid:|\{)?([[:xdigit:]]-?){32}\}?$`),
	`"decimal"`:   regexp.MustCompile(`^\s*[+-]?([\d_]+\.?[\d_]*|\.[\d_]+)([eE][+-]?\d+)?\s*$`),
}

// Read stands in for a decoder that cannot be run. It returns a JSON value without the members that
// the type neither declares nor keeps, or the reason why the type rejects it. The reason quotes no data.
func (s *Shape) Read(value []byte) (echo []byte, cause string) {
	if !json.Valid(value) {
		return nil, "it is not JSON"
	}
	r := reader{work: maxReadWork * len(value), patterns: map[string]*regexp.Regexp{}, keys: map[string]*Shape{}}
	kept, cause := r.union(s.root, decode(value), "$")
	if r.work < 0 {
		return nil, "its type is too complex to check"
	}
	if cause != "" || r.skipped == 0 {
		return value, cause
	}
	return encode(kept), ""
}

type reader struct {
	work     int
	skipped  int // members
	patterns map[string]*regexp.Regexp
	keys     map[string]*Shape // the types of maps' keys
}

// union reads a value with the form that skips the fewest members.
func (r *reader) union(types union, value any, path string) (kept any, cause string) {
	before, best, kind := r.skipped, -1, kindOf(value)
	for _, f := range types {
		if r.work--; r.work < 0 {
			break
		}
		if f.kind != "" && f.kind != kind && (f.kind != "number" || kind != "integer") {
			continue
		}
		r.skipped = before
		read, problem := r.form(f, value, path)
		switch {
		case problem == "" && (best < 0 || r.skipped < best):
			kept, best = read, r.skipped
		case problem != "" && (cause == "" || kind == "object" && f.fits(value.(map[string]any))):
			cause = problem
		}
		if best == before {
			break
		}
	}
	switch {
	case best >= 0:
		r.skipped = best
		return kept, ""
	case cause == "":
		cause = fmt.Sprintf("%s is of type %s instead of %s", path, kind, types.kinds())
	}
	return nil, cause
}

func kindOf(value any) string {
	switch value := value.(type) {
	case map[string]any:
		return "object"
	case []any:
		return "array"
	case string:
		return "string"
	case bool:
		return "boolean"
	case json.Number:
		if strings.ContainsAny(string(value), ".eE") {
			return "number"
		}
		return "integer"
	}
	return "null"
}

func (r *reader) form(f *form, value any, path string) (kept any, cause string) {
	if f.values != nil && !has(f.values, string(encode(value))) {
		return nil, path + " is not one of the allowed values"
	}
	for _, keyword := range sortedKeys(f.constraints) {
		if limit := f.constraints[keyword]; r.violates(keyword, limit, value) {
			return nil, fmt.Sprintf("%s does not meet %s: %.100s", path, keyword, limit)
		}
	}
	switch f.kind {
	case "object":
		return r.object(f, value.(map[string]any), path)
	case "array":
		items := slices.Clone(value.([]any))
		for i := 0; i < len(items) && cause == ""; i++ {
			items[i], cause = r.union(f.item(i), items[i], path+"[]")
		}
		return items, cause
	}
	return value, ""
}

func (r *reader) object(f *form, object map[string]any, path string) (_ any, cause string) {
	for _, name := range f.missing(object) {
		if has(f.required, name) {
			return nil, path + Segment(name) + " is required"
		}
	}
	kept, members := map[string]any{}, map[string]int{}
	for name := range object {
		if field, ok := f.field(name); ok {
			members[field]++
		}
	}
	for _, name := range sortedKeys(object) {
		types, declared := f.member(name)
		switch field, isField := f.field(name); {
		case isField && members[field] > 1: // the type does not say which name wins
			r.skipped++
		case declared:
			kept[name], cause = r.union(types, object[name], path+union{f}.step(name))
		case f.closed:
			cause = path + Segment(name) + " is not allowed"
		case f.isLoose():
			kept[name] = object[name]
		default:
			r.skipped++
		}
		if cause != "" {
			return nil, cause
		}
	}
	return kept, ""
}

// violates reports whether a value is known to break a constraint.
func (r *reader) violates(keyword, limit string, value any) bool {
	bound, _ := strconv.ParseFloat(limit, 64)
	text, isText := value.(string)
	items, isArray := value.([]any)
	digits, isNumber := value.(json.Number)
	if isText {
		digits = json.Number(text) // a decimal
	}
	n, err := digits.Float64()
	isNumber = isNumber || isText && err == nil
	switch keyword {
	case "minimum":
		return isNumber && n < bound
	case "exclusiveMinimum":
		return isNumber && n <= bound
	case "maximum":
		return isNumber && n > bound
	case "exclusiveMaximum":
		return isNumber && n >= bound
	case "minLength":
		return isText && float64(utf8.RuneCountInString(text)) < bound
	case "maxLength":
		return isText && float64(utf8.RuneCountInString(text)) > bound
	case "minItems":
		return isArray && float64(len(items)) < bound
	case "maxItems":
		return isArray && float64(len(items)) > bound
	case "format":
		return isText && formats[limit] != nil && !formats[limit].MatchString(text)
	case "propertyNames":
		if _, known := r.keys[limit]; !known {
			r.keys[limit], _ = Parse([]byte(limit))
		}
		object, _ := value.(map[string]any)
		return r.keys[limit] != nil && slices.ContainsFunc(sortedKeys(object), func(key string) bool {
			_, cause := r.union(r.keys[limit].root, key, "")
			return cause != ""
		})
	case "pattern":
		if _, known := r.patterns[limit]; !known {
			pattern, _ := decode([]byte(limit)).(string)
			r.patterns[limit], _ = regexp.Compile(pattern) // nil if it has another syntax
		}
		return isText && r.patterns[limit] != nil && !r.patterns[limit].MatchString(text)
	}
	return false
}

// kinds names the JSON types of a union.
func (u union) kinds() string {
	var names []string
	for _, f := range u {
		name := f.kind
		if name == "" {
			name = "any"
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, " or ")
}

// limits lists the allowed values and the constraints of a union.
func (u union) limits() string {
	var parts []string
	for _, f := range u {
		if f.values != nil {
			parts = append(parts, " ("+strings.Join(f.values, ", ")+")")
		}
		for _, keyword := range sortedKeys(f.constraints) {
			if part := ", " + keyword + " " + f.constraints[keyword]; !slices.Contains(parts, part) {
				parts = append(parts, part)
			}
		}
	}
	return strings.Join(parts, "")
}

// Paths describes the values at each path of a type. A type that occurs at several paths is listed at
// the first.
func (s *Shape) Paths() map[string]string {
	paths, seen := map[string]string{}, map[*form]bool{}
	var list func(types union, path string)
	list = func(types union, path string) {
		if len(types) == 0 || len(paths) == maxPaths {
			return
		}
		paths[path] = types.kinds() + types.limits()
		for _, f := range types {
			if seen[f] {
				continue
			}
			seen[f] = true
			for _, name := range sortedKeys(f.fields) {
				list(*f.fields[name], path+Segment(name))
			}
			if f.isMap() {
				list(*f.rest, path+anyKey)
			} else if f.kind == "array" {
				list(union{f}.items(), path+"[]")
			}
		}
	}
	if s != nil {
		list(s.root, "$")
	}
	return paths
}
