package moduleyaml

import (
	"cmp"
	"encoding"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml"
)

// mapping is a YAML mapping. Its methods take paths such as "limits.time".
type mapping map[string]any

var (
	// secretField matches the fields whose references are stored unresolved.
	secretField = regexp.MustCompile(`^(sasl|headers|values|username|caCert|dockerConfig|secrets?|\w*[pP]assword)$`)
	sizeFields  = []string{"memory", "memoryBytes", "maxBody", "maxBytes", "maxInput", "maxJournal", "maxResponse"}
)

// fieldsOf converts a struct to a mapping with its JSON names.
func fieldsOf(v any) mapping { return convertStruct(reflect.Indirect(reflect.ValueOf(v)), false) }

func convertStruct(v reflect.Value, secret bool) mapping {
	m := mapping{}
	for i := range v.NumField() {
		field, value := v.Type().Field(i), v.Field(i)
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		// A required number is kept even if it is 0, because its default may not be.
		required := options == "" && (value.CanInt() || value.CanFloat())
		switch {
		case !field.IsExported() || name == "-" || value.IsZero() && !required:
		case options == "omitempty" && (value.Kind() == reflect.Map || value.Kind() == reflect.Slice) && value.Len() == 0:
		case field.Anonymous:
			maps.Copy(m, convertStruct(value, secret))
		case slices.Contains(sizeFields, name) && value.CanInt():
			m[name] = formatSize(value.Int())
		default:
			m[name] = convert(reflect.Indirect(value), secret || secretField.MatchString(name))
		}
	}
	return m
}

func convert(v reflect.Value, secret bool) any {
	switch value := v.Interface().(type) {
	case time.Duration:
		return formatDuration(value)
	case encoding.TextMarshaler:
		text, _ := value.MarshalText() // it was stored as JSON
		return string(text)
	}
	switch v.Kind() {
	case reflect.Struct:
		return convertStruct(v, secret)
	case reflect.Map:
		m := mapping{}
		for key, value := range v.Seq2() {
			m[fmt.Sprint(key)] = convert(value, secret)
		}
		return m
	case reflect.Slice:
		list := []any{}
		for _, value := range v.Seq2() {
			list = append(list, convert(value, secret))
		}
		return list
	case reflect.String:
		if secret {
			return v.String()
		}
		return strings.ReplaceAll(v.String(), "${", "$${")
	}
	return v.Interface()
}

func formatDuration(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}

func formatSize(n int64) any {
	for i, unit := range []string{"GiB", "MiB", "KiB"} {
		if size := int64(1) << (30 - 10*i); n > 0 && n%size == 0 {
			return fmt.Sprint(n/size, unit)
		}
	}
	return n
}

// take removes a value and returns it, or nil. It also removes parents that become empty.
func (m mapping) take(path string) any {
	name, rest, nested := strings.Cut(path, ".")
	value := m[name]
	if child, _ := value.(mapping); nested {
		if value = child.take(rest); len(child) > 0 {
			return value
		}
	}
	delete(m, name)
	return value
}

func (m mapping) set(path string, value any) {
	name, rest, nested := strings.Cut(path, ".")
	if !nested {
		m[name] = value
		return
	}
	if m[name] == nil {
		m[name] = mapping{}
	}
	m[name].(mapping).set(rest, value)
}

func (m mapping) remove(paths ...string) {
	for _, path := range paths {
		m.take(path)
	}
}

func (m mapping) move(from, to string) {
	if value := m.take(from); value != nil {
		m.set(to, value)
	}
}

// inline replaces nested mappings with their fields.
func (m mapping) inline(paths ...string) {
	for _, path := range paths {
		child, _ := m.take(path).(mapping)
		maps.Copy(m, child)
	}
}

// without removes the fields that equal their defaults, and returns m.
func (m mapping) without(defaults mapping) mapping {
	for name, fallback := range defaults {
		child, nested := m[name].(mapping)
		if inner, ok := fallback.(mapping); ok && nested && len(child.without(inner)) == 0 || reflect.DeepEqual(m[name], fallback) {
			delete(m, name)
		}
	}
	return m
}

// leadingFields identify a mapping, so they come first. Other fields are sorted by name.
var leadingFields = []string{"kind", "id", "name", "namespace", "file", "digest", "functions", "type", "url", "address", "topic", "stream"}

// plainText matches the text for which the YAML encoder chooses a style that preserves it.
var plainText = regexp.MustCompile(`^\w([ -~]*[!-~])?$`)

// number matches plain text that YAML 1.2 reads as a number. The encoder misses some, such as 1e3.
var number = regexp.MustCompile(`^(\d+(\.\d*)?([eE][-+]?\d+)?|0x[[:xdigit:]]+|0o[0-7]+)$`)

// quoted is text that is written in double quotes. Go's escapes are valid in YAML.
type quoted string

func (q quoted) MarshalYAML() ([]byte, error) { return []byte(strconv.Quote(string(q))), nil }

// encodable converts a value to the encoder's types.
func encodable(value any) any {
	switch v := value.(type) {
	case mapping:
		if slices.ContainsFunc(slices.Collect(maps.Keys(v)), number.MatchString) { // a MapSlice cannot quote names
			items := map[quoted]any{}
			for name := range v {
				items[quoted(name)] = encodable(v[name])
			}
			return items
		}
		rank := func(name string) uint { return uint(slices.Index(leadingFields, name)) } // -1 is last
		order := func(a, b string) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b)) }
		items := yaml.MapSlice{}
		for _, name := range slices.SortedFunc(maps.Keys(v), order) {
			items = append(items, yaml.MapItem{Key: name, Value: encodable(v[name])})
		}
		return items
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = encodable(v[i])
		}
		return list
	case string:
		if !plainText.MatchString(v) || number.MatchString(v) {
			return quoted(v)
		}
	}
	return value
}
