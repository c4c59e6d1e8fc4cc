package shape

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// Dropped returns the paths in a JSON value that old declares and next does not. It also finds those
// that next keeps in a loose object, where no code reads them; see also [Shape.Hints].
func Dropped(old, next *Shape, value []byte) (paths []string) {
	if old != nil && next != nil {
		dropped(old.root, next.root, decode(value), "$", false, &paths)
	}
	return paths
}

// dropped takes hint if the value is within a type of next that has its own decoder. There it finds only
// the members that a loose object keeps, because the module's echo shows the loss of any other.
func dropped(old, next union, value any, path string, hint bool, paths *[]string) {
	if len(old) == 0 || len(next) == 0 || len(path) > maxPath {
		return // it was not declared, or next cannot decode it
	}
	old, _ = old.laidOut()
	next, decodes := next.laidOut()
	hint = hint || decodes
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			if !isScalar(item) {
				dropped(old.known().item(i), next.item(i), item, path+"[]", hint, paths)
			}
		}
	case map[string]any:
		old, next = old.forObject(value).known(), next.forObject(value)
		for _, name := range sortedKeys(value) {
			before, wasDeclared := old.member(name)
			after, isDeclared := next.member(name)
			switch {
			case !wasDeclared || len(next) == 0:
			case !isDeclared && hint && !slices.ContainsFunc(next, (*form).isLoose):
			case !isDeclared:
				add(paths, path+Segment(name))
			case !isScalar(value[name]):
				dropped(before, after, value[name], path+old.step(name), hint, paths)
			}
		}
	}
}

// Undeclared returns the paths in a JSON value that a type keeps in a loose object without declaring them.
func (s *Shape) Undeclared(value []byte) (paths []string) {
	if s != nil && s.loose {
		walk(s.root, decode(value), "$", func(path string, types union, _ any) {
			if len(types) == 0 {
				add(&paths, path)
			}
		})
	}
	return paths
}

// Outline returns a text for each path of a JSON value. It says whether the path has data, or which of the
// values of a boolean or an enumeration.
func (s *Shape) Outline(value []byte) (parts []string) {
	if s == nil {
		return nil
	}
	walk(s.root, decode(value), "$", func(path string, types union, value any) {
		listed := isScalar(value) && slices.ContainsFunc(types, func(f *form) bool { return f.values != nil && has(f.values, string(encode(value))) })
		switch {
		case len(types) == 0:
		case listed || value == nil:
			add(&parts, path+" is "+string(encode(value)))
		case isZero(value, false):
			add(&parts, path+" is zero")
		default:
			add(&parts, path)
		}
	})
	return parts
}

// walk yields each declared part of a value with its types, and each that a loose object keeps with none.
func walk(types union, value any, path string, yield func(path string, types union, value any)) {
	if len(types) == 0 || len(path) > maxPath {
		return
	}
	types, _ = types.laidOut()
	yield(path, types, value)
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			walk(types.known().item(i), item, path+"[]", yield)
		}
	case map[string]any:
		types = types.forObject(value)
		for _, name := range sortedKeys(value) {
			if _, declared := types.member(name); declared {
				members, _ := types.known().member(name)
				walk(members, value[name], path+types.step(name), yield)
			} else if slices.ContainsFunc(types, (*form).isLoose) {
				yield(path+Segment(name), nil, value[name])
			}
		}
	}
}

func isScalar(value any) bool {
	switch value.(type) {
	case []any, map[string]any:
		return false
	}
	return true
}

// A Field is a path that a migration has emptied.
type Field struct {
	Path string
	Zero bool // it had only zero values, and is now null or absent
}

// Emptied returns the outermost fields that both types declare, and that have data before a migration
// and none after it. The items of an array count together, and so do the entries of a map, because a
// migration may reorder them.
func Emptied(old, next *Shape, before, after []byte) (fields []Field) {
	if old != nil && next != nil {
		emptied(column{old.root, []any{decode(before)}}, column{next.root, []any{decode(after)}}, "$", &fields)
	}
	return fields
}

// column holds the values at one path of a document, and their type.
type column struct {
	types  union
	values []any
}

func emptied(before, after column, path string, fields *[]Field) {
	if len(before.values) == 0 || len(after.types) == 0 || len(path) > maxPath || len(*fields) == maxPaths {
		return
	}
	before.types, after.types = before.types.known(), after.types.known()
	for _, name := range before.names() {
		was, is := before.field(name), after.field(name)
		had, left := contentOf(was.values), contentOf(is.values)
		switch {
		case len(was.types) == 0 || len(is.types) == 0 || len(*fields) == maxPaths:
		case left < had && !(left == zero && parsesZeros(was.values, is.values)):
			*fields = append(*fields, Field{path + Segment(name), had == zero})
		default:
			emptied(was, is, path+Segment(name), fields)
		}
	}
	emptied(before.items(), after.items(), path+"[]", fields)
	emptied(before.entries(), after.entries(), path+anyKey, fields)
}

// names returns the members of the column's objects that are fields, sorted.
func (c column) names() []string {
	names := map[string]bool{}
	for _, value := range c.values {
		object, _ := value.(map[string]any)
		for name := range object {
			if !names[name] && c.types.step(name) != anyKey {
				names[name] = true
			}
		}
	}
	return sortedKeys(names)
}

// field returns the column of the field that reads a member.
func (c column) field(member string) (inner column) {
	names := []string{member}
	for _, f := range c.types {
		if name, ok := f.field(member); ok {
			inner.types, names = inner.types.with(*f.fields[name]), append(names, name)
		}
	}
	for _, value := range c.values {
		object, _ := value.(map[string]any)
		if i := slices.IndexFunc(names, func(name string) bool { return object[name] != nil }); i >= 0 {
			inner.values = append(inner.values, object[names[i]])
		}
	}
	return inner
}

func (c column) items() column {
	inner := column{types: c.types.items()}
	for _, value := range c.values {
		items, _ := value.([]any)
		inner.values = append(inner.values, items...)
	}
	return inner
}

func (c column) entries() (inner column) {
	for _, f := range c.types.only((*form).isMap) {
		inner.types = inner.types.with(*f.rest)
	}
	for _, value := range c.values {
		if object, ok := value.(map[string]any); ok && inner.types != nil {
			for _, entry := range object {
				inner.values = append(inner.values, entry)
			}
		}
	}
	return inner
}

// content is how much a value holds. Go and Rust write a zero for a field that a migration forgets.
type content int

const (
	none content = iota
	zero
	data
)

func contentOf(values []any) (most content) {
	for _, value := range values {
		if value != nil && !isZero(value, false) {
			return data
		}
		if value != nil {
			most = zero
		}
	}
	return most
}

// parsesZeros reports whether a migration may have turned a text such as "0" into the zero that it spells.
func parsesZeros(before, after []any) bool {
	isText := func(value any) bool { _, ok := value.(string); return ok }
	return !slices.ContainsFunc(after, isText) && !slices.ContainsFunc(before, func(value any) bool { return !isZero(value, true) })
}

// isZero includes a text that spells a zero number or false if spelled is set.
func isZero(value any, spelled bool) bool {
	switch value := value.(type) {
	case map[string]any:
		if value["$weir"] != nil { // TypeScript's form of a value that JSON lacks, such as a Map
			return isZero(value["value"], spelled) || value["value"] == "0"
		}
		for _, member := range value {
			if !isZero(member, spelled) {
				return false
			}
		}
		return true
	case []any:
		return len(value) == 0
	case string:
		if n, err := strconv.ParseFloat(value, 64); spelled && (err == nil && n == 0 || value == "false") {
			return true
		}
	case json.Number:
		digits, _, _ := strings.Cut(strings.ToLower(string(value)), "e")
		return strings.Trim(digits, "-0.") == ""
	}
	return value == nil || value == false || value == "" || value == "0001-01-01T00:00:00Z"
}
