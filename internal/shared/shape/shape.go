// Package shape compares the types that modules declare for their states and messages.
//
// A module describes a type in a subset of JSON Schema; see docs/internals/abi.md. Paths have the
// syntax of package readback, and ".*" stands for any key of a map, as in $.carts.*.items[].price.
// A nil *Shape is a type without a description, in which no function finds anything.
package shape

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
)

// header turns a check into a request for a description. An SDK that does not know it sees a check
// without a value, and does not reply.
const header = ":shape"

// AskState returns the request for the type of a state's value, or of its entries.
func AskState(name string) abi.Message { return ask("state", name) }

// AskInput returns the request for the input type of a handler. The default handler has no name.
func AskInput(handler string) abi.Message { return ask("input", handler) }

func ask(subject, name string) abi.Message {
	return abi.Message{Kind: abi.KindCheck, Value: []byte(name), Ext: abi.AppendHeader(nil, header, subject)}
}

// Shape is a described type. It is safe for concurrent use.
type Shape struct {
	root  union
	loose bool // some form is
}

// union holds the forms that a value may have. It is empty if no value is allowed.
type union []*form

// form is one JSON type with its members and constraints.
type form struct {
	kind        string            // a JSON Schema type, or "" if the module cannot tell
	values      []string          // the allowed values as JSON, sorted; nil allows any
	constraints map[string]string // all other keywords, which are only compared for equality

	fields   map[string]*union // nil for a map, which declares every name
	aliases  map[string]string // other names under which fields are read
	foldCase bool              // names match without regard to case, as in Go
	required []string          // sorted
	closed   bool              // a member without a field is an error

	prefix []*union // the items of a tuple
	rest   *union   // other members or items; nil if they are not kept

	layout *union // the fields of a type with its own decoder, which only hint at what it reads
}

// anything is a type that the module does not describe further.
var anything = union{{}}

func (f *form) isMap() bool { return f.kind == "object" && f.fields == nil }

// isLoose reports whether a form keeps members that it does not declare.
func (f *form) isLoose() bool { return f.fields != nil && f.rest != nil }

// field returns the name of the field that reads a member.
func (f *form) field(member string) (name string, ok bool) {
	if f.fields[member] != nil {
		return member, true
	}
	if name, ok := f.aliases[member]; ok {
		return name, true
	}
	if f.foldCase {
		for other := range f.fields {
			if strings.EqualFold(other, member) && (!ok || other < name) {
				name, ok = other, true
			}
		}
	}
	return name, ok
}

// member returns the type of a member, and whether the form declares it. An unknown form may.
func (f *form) member(name string) (_ union, declared bool) {
	field, ok := f.field(name)
	switch {
	case ok:
		return *f.fields[field], true
	case f.kind == "":
		return anything, true
	case f.isMap():
		return *f.rest, true
	}
	return nil, false
}

// item returns the type of an array's item.
func (f *form) item(i int) union {
	switch {
	case f.kind == "":
		return anything
	case i < len(f.prefix):
		return *f.prefix[i]
	case f.kind == "array":
		return *f.rest
	}
	return nil
}

// with returns the union of u and other. It may modify u.
func (u union) with(other union) union {
	for _, f := range other {
		if !slices.Contains(u, f) {
			u = append(u, f)
		}
	}
	return u
}

// member returns the types of a member in the forms that declare it, and whether any does.
func (u union) member(name string) (types union, declared bool) {
	for _, f := range u {
		member, ok := f.member(name)
		types, declared = types.with(member), declared || ok
	}
	return types, declared
}

func (u union) item(i int) (types union) {
	for _, f := range u {
		types = types.with(f.item(i))
	}
	return types
}

// items returns the types of all items of an array.
func (u union) items() (types union) {
	for _, f := range u {
		for i := range len(f.prefix) + 1 {
			types = types.with(f.item(i))
		}
	}
	return types
}

func (u union) only(keep func(*form) bool) union {
	return slices.DeleteFunc(slices.Clone(u), func(f *form) bool { return !keep(f) })
}

// known omits the forms that the module does not describe.
func (u union) known() union { return u.only(func(f *form) bool { return f.kind != "" }) }

// laidOut replaces the forms that have their own decoder with their layouts, and reports whether any has.
func (u union) laidOut() (forms union, hint bool) {
	if !slices.ContainsFunc(u, func(f *form) bool { return f.layout != nil }) {
		return u, false
	}
	for queue, i := slices.Clone(u), 0; i < len(queue); i++ {
		if f := queue[i]; f.layout != nil {
			queue = queue.with(*f.layout)
		} else {
			forms = append(forms, f)
		}
	}
	return forms, true
}

// step returns the path segment of a declared member.
func (u union) step(name string) string {
	for _, f := range u {
		if _, ok := f.field(name); ok {
			return Segment(name)
		}
	}
	return anyKey
}

// allows reports whether a scalar is among the allowed values, if the form lists them.
func (f *form) allows(value any) bool {
	_, isText := value.(string)
	return f.values == nil || !isText && !isBool(value) || has(f.values, string(encode(value)))
}

func isBool(value any) bool { return value == true || value == false }

func has(sorted []string, s string) bool {
	_, found := slices.BinarySearch(sorted, s)
	return found
}

// fits reports whether an object may have this form, by its required members and discriminators.
func (f *form) fits(object map[string]any) bool {
	present := map[string]bool{}
	for member, value := range object {
		name, ok := f.field(member)
		if !ok && f.closed || ok && !slices.ContainsFunc(*f.fields[name], func(g *form) bool { return g.allows(value) }) {
			return false
		}
		present[name], present[member] = true, true
	}
	return !slices.ContainsFunc(f.required, func(name string) bool { return !present[name] })
}

// forObject returns the forms that may describe an object.
func (u union) forObject(object map[string]any) union {
	objects := u.only(func(f *form) bool { return f.kind == "object" || f.kind == "" })
	if len(objects) < 2 {
		return objects
	}
	return objects.only(func(f *form) bool { return f.fits(object) })
}

// decode returns nil if text is not JSON. Numbers keep their digits.
func decode(text []byte) (document any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&document) != nil || len(bytes.TrimSpace(text[d.InputOffset():])) > 0 {
		return nil
	}
	return document
}

func encode(document any) []byte {
	text, _ := json.Marshal(document) // it was parsed from JSON
	return text
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
