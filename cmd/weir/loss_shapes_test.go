package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// A shape is a JSON type that each language can declare.
type shape struct {
	kind   string // a scalar kind, "object", "array" or "record"
	fields []shapeField
	item   *shape
}

type shapeField struct {
	name string
	*shape
}

var scalarKinds = []string{"int", "float", "string", "nullable"}

// shapes generates types and their values.
type shapes struct {
	*rand.Rand
	names int
}

func (g *shapes) field(s *shape) shapeField {
	g.names++
	return shapeField{fmt.Sprint("f", g.names), s}
}

func (g *shapes) object(depth int) *shape {
	s := &shape{kind: "object"}
	for range 2 + g.IntN(2) {
		s.fields = append(s.fields, g.field(g.any(depth)))
	}
	return s
}

func (g *shapes) any(depth int) *shape {
	switch n := g.IntN(6); {
	case depth == 0 || n > 2:
		return &shape{kind: scalarKinds[g.IntN(len(scalarKinds))]}
	case n == 2:
		return g.object(depth - 1)
	default:
		return &shape{kind: []string{"array", "record"}[n], item: g.object(depth - 1)}
	}
}

// value returns a value without zeros. Only some values of a float have a fraction.
func (g *shapes) value(s *shape) any {
	switch s.kind {
	case "object":
		object := map[string]any{}
		for _, f := range s.fields {
			object[f.name] = g.value(f.shape)
		}
		return object
	case "array":
		return []any{g.value(s.item), g.value(s.item)}[:g.IntN(3)]
	case "record":
		return map[string]any{[]string{"a", "b"}[g.IntN(2)]: g.value(s.item)}
	case "string":
		return fmt.Sprint("s", g.IntN(100))
	case "float":
		return float64(2+g.IntN(100)) / 2
	}
	if s.kind == "nullable" && g.IntN(2) == 0 {
		return nil
	}
	return 1 + g.IntN(100)
}

// clone returns a copy, and adds its objects to a list.
func (s *shape) clone(objects *[]*shape) *shape {
	c := &shape{kind: s.kind}
	if s.item != nil {
		c.item = s.item.clone(objects)
	}
	for _, f := range s.fields {
		c.fields = append(c.fields, shapeField{f.name, f.clone(objects)})
	}
	if s.kind == "object" {
		*objects = append(*objects, c)
	}
	return c
}

var shapeEdits = []string{"add", "rename", "remove", "retype", "nest", "retype"}

// edit returns a copy in which one field, at any depth, is changed.
func (g *shapes) edit(s *shape, edit string) *shape {
	var objects []*shape
	s = s.clone(&objects)
	object := objects[g.IntN(len(objects))]
	at := g.IntN(len(object.fields))
	switch f := &object.fields[at]; edit {
	case "add":
		object.fields = slices.Insert(object.fields, at, g.field(g.any(1)))
	case "rename":
		*f = g.field(f.shape)
	case "remove":
		object.fields = slices.Delete(object.fields, at, at+1)
	case "retype":
		others := slices.DeleteFunc(slices.Clone(scalarKinds), func(kind string) bool { return kind == f.kind })
		f.shape = &shape{kind: others[g.IntN(len(others))]}
	case "nest":
		*f = g.field(&shape{kind: "object", fields: []shapeField{*f}})
	}
	return s
}

// A dialect writes a module with one function for each type. The function's default handler stores
// its message as a value, a list item and a map entry, and sets a timer with it. The handler "touch"
// reads the value and writes it back.
type dialect struct {
	language, file string
	// module has the placeholders TYPES and FUNCTIONS, and function has NAME and TYPE.
	module, function string
	// kinds has the types of the kinds other than "object". An item's type replaces ITEM.
	kinds map[string]string
	// object returns the type of an object, and any declaration that it needs.
	object func(name string, fields [][2]string) (typ, declaration string)
	// idioms are pairs of types that only this language has.
	idioms []idiom
	// prepare, if set, adds the packages that a project needs.
	prepare func(dir string) error
}

// An idiom is a change of a type, with a value and the losses that the plan must list for it.
type idiom struct{ before, after, value, state, message string }

func (d *dialect) typeOf(s *shape, declarations *[]string) string {
	if s.item != nil {
		return strings.Replace(d.kinds[s.kind], "ITEM", d.typeOf(s.item, declarations), 1)
	}
	if s.kind != "object" {
		return d.kinds[s.kind]
	}
	var fields [][2]string
	for _, f := range s.fields {
		fields = append(fields, [2]string{f.name, d.typeOf(f.shape, declarations)})
	}
	typ, declaration := d.object(fmt.Sprint("T", len(*declarations)), fields)
	*declarations = append(*declarations, declaration)
	return typ
}

// source returns the module for the shapes, followed by further types.
func (d *dialect) source(all []*shape, more []string) string {
	var types, declarations, functions []string
	for _, s := range all {
		types = append(types, d.typeOf(s, &declarations))
	}
	for i, typ := range append(types, more...) {
		functions = append(functions, strings.NewReplacer("NAME", pairFunction(i), "TYPE", typ).Replace(d.function))
	}
	return strings.NewReplacer("TYPES", strings.Join(declarations, "\n"), "FUNCTIONS", strings.Join(functions, "\n")).Replace(d.module)
}

func pairFunction(i int) string { return fmt.Sprintf("t/p%02d", i) }

func joinFields(format string, fields [][2]string) (text string) {
	for _, f := range fields {
		text += fmt.Sprintf(format, f[0], f[1])
	}
	return text
}

var goDialect = dialect{
	language: "go", file: "main.go", function: `pair[TYPE]("NAME")`,
	kinds: map[string]string{"int": "int64", "float": "float64", "string": "string", "nullable": "*int64", "array": "[]ITEM", "record": "map[string]ITEM"},
	object: func(name string, fields [][2]string) (string, string) {
		return name, "type " + name + " struct {" + joinFields("X%s %s `json:\"%[1]s\"`;", fields) + "}"
	},
	module: `package main
import ("time"; weir "github.com/weir-run/weir/sdk/go")
TYPES
func pair[T any](name string) {
	v, l, m := weir.JSON[T]("value"), weir.List[T]("list"), weir.Map[string, T]("map")
	weir.Handle(name, func(c *weir.Call, x T) error {
		v.Set(c, x); l.Append(c, x); m.Set(c, "k", x)
		c.After(time.Hour).SendJSON(name, c.Key(), x)
		return nil
	}, v, l, m)
	weir.Handle(name+"#touch", func(c *weir.Call, _ []byte) error { v.Set(c, v.Get(c)); return nil }, v)
}
func init() { weir.Edition(3)
FUNCTIONS
}
func main() {}`,
	idioms: []idiom{
		{before: "struct{ A, B int }", after: "struct{ B int; A int `json:\",omitempty\"` }", value: `{"A":0,"B":1}`},
		{before: "struct{ A, B int }", after: "struct{ B int }", value: `{"A":0,"B":1}`, state: "unread $.A", message: "unread $.A"},
		{before: "struct{ A struct{ B, C int } }", after: "struct{ A struct{ B int } `json:\"a\"` }", value: `{"A":{"B":1,"C":2}}`, state: "unread $.A.C", message: "unread $.A.C"},
		{before: "struct{ A *int }", after: "struct{ A int }", value: `{"A":null}`, state: "changed $.A"},
		{before: "struct{ A, B int }", after: "map[string]any", value: `{"A":9007199254740993,"B":1}`},
		{before: "struct{ A int }", after: "struct{ A float64 }", value: `{"A":9007199254740993}`, state: "undecodable", message: "undecodable"},
	},
}
