package functions

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/weir-run/weir/internal/base/yamlfile"
)

// jobPaths translates a field of module.yaml to its path in Job, where the two differ; "" means the part around it.
var jobPaths = map[string]string{
	"address":                 "cluster.address",
	"tls":                     "cluster.tls",
	"sasl":                    "cluster.sasl",
	"consumerGroupId":         "group",
	"startupPosition":         "start",
	"deliverySemantic":        "delivery",
	"limits":                  "",
	"autoOffsetResetPosition": "start.reset",
}

// value is a node of the source on its way to become a part of the Job. An absent one has no node; every method then
// gives the fallback, so that defaults stand beside the fields.
type value struct {
	p    *parsing
	node *yamlfile.Node
	at   place
	path string // in the Job
	name string // in the source, as errors call it

	shape *shape // set instead of node while the schema is recorded
}

func (v value) called(name string) value {
	v.name = name
	return v
}

func (v value) present() bool { return v.node != nil || v.shape != nil }

func (v value) problem(fix, format string, args ...any) {
	v.p.found.addAt(v.at, v.path, fix, format, args...)
}

// raw is the text of a scalar as written, references kept.
func (v value) raw() (string, bool) {
	v.shape.accepts("string", "number")
	switch v.kind() {
	case yamlfile.Scalar:
		return v.node.Text, true
	case yamlfile.Bool:
		v.problem("put it in quotes", "%s must be text, but is %s", v.name, v.node.Text)
	default:
		v.problem("", "%s must be a single value, but is %s", v.name, v.kind())
	}
	return "", false
}

func (v value) kind() yamlfile.Kind {
	if v.node == nil {
		return yamlfile.Null
	}
	return v.node.Kind
}

func (p *parsing) expand(text string) (string, error) {
	text, err := expand(text, p.lookup)
	p.found.routesOnly = p.found.routesOnly || errors.Is(err, yamlfile.ErrUnresolved)
	return text, err
}

// scalar is the text with its references resolved.
func (v value) scalar() (string, bool) {
	text, ok := v.raw()
	if !ok {
		return "", false
	}
	text, err := v.p.expand(text)
	if err != nil {
		v.problem("", "%s: %v", v.name, err)
		return "", false
	}
	return text, true
}

func (v value) text(fallback string) string {
	if v.shape.defaultsTo(fallback); !v.present() {
		return fallback
	}
	if text, ok := v.scalar(); ok {
		return text
	}
	return fallback
}

// secret is text whose references stay; a literal is taken with a warning.
func (v value) secret() string {
	if !v.present() {
		return ""
	}
	text, ok := v.raw()
	if !ok {
		return ""
	}
	refused := func(string, string) (string, error) { return "", nil }
	if _, err := expand(text, refused); err != nil {
		v.problem("", "%s: %v", v.name, err)
	}
	return text
}

// boolean returns the value if it is true or false.
func (v value) boolean() (yes, ok bool) {
	if v.shape.acceptsSpelled("boolean", booleanPattern); v.node == nil {
		return false, false
	}
	text, _ := v.p.expand(v.node.Text) // the caller reports the error when it reads the value as another type
	return yamlfile.ParseBool(text)
}

// flag returns a value that must be true or false.
func (v value) flag(fallback bool) bool {
	v.shape.defaultsTo(fallback)
	yes, ok := v.boolean()
	if !ok && v.present() {
		v.problem("", "%s must be true or false", v.name)
	}
	return yes || !ok && fallback
}

func (v value) integer(fallback int) int {
	v.shape.acceptsSpelled("number", integerPattern)
	return convert(v, fallback, func(text string) (int, error) {
		n, err := strconv.Atoi(text)
		if err != nil {
			return 0, fmt.Errorf("%q is not a whole number", text)
		}
		return n, nil
	})
}

func (v value) float(fallback float64) float64 {
	return convert(v, fallback, func(text string) (float64, error) {
		n, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return 0, fmt.Errorf("%q is not a number", text)
		}
		return n, nil
	})
}

func (v value) duration(fallback time.Duration) time.Duration {
	return convert(v, fallback, parseDuration)
}

func (v value) size(fallback int64) int64 { return convert(v, fallback, ParseSize) }

// convert reads a scalar with parse, or reports why it cannot be read.
func convert[T any](v value, fallback T, parse func(string) (T, error)) T {
	if v.shape.defaultsTo(fallback); !v.present() {
		return fallback
	}
	text, ok := v.scalar()
	if !ok {
		return fallback
	}
	parsed, err := parse(text)
	if err == nil {
		return parsed
	}
	if written, _ := v.raw(); written != text {
		v.problem("", "%s: the value of %s is not valid for this field", v.name, written) // what a reference holds is never shown
		return fallback
	}
	v.problem("", "%s: %v", v.name, err)
	return fallback
}

// list is the elements of a sequence; an absent or empty value has none.
func (v value) list() []value {
	if v.shape.accepts("array"); v.shape != nil {
		v.shape.Items = &shape{}
		return []value{{p: v.p, shape: v.shape.Items}}
	}
	switch v.kind() {
	case yamlfile.Null:
		return nil
	case yamlfile.List:
		elements := make([]value, 0, len(v.node.Items))
		for i, node := range v.node.Items {
			elements = append(elements, v.p.value(node, fmt.Sprintf("%s[%d]", v.path, i), v.at).called(v.name))
		}
		return elements
	}
	v.problem("write it as [a, b], or one item per line after \"- \"", "%s must be a list, but is %s", v.name, v.kind())
	return nil
}

// texts is a list of scalars.
func (v value) texts() []string {
	var texts []string
	for _, element := range v.list() {
		if text, ok := element.scalar(); ok {
			texts = append(texts, text)
		}
	}
	return texts
}

// object is the fields of a mapping; an absent or empty value has none. The caller ends with done.
func (v value) object() *object {
	o := &object{value: v, fields: make(map[string]field)}
	if v.shape.accepts("object"); v.shape != nil {
		v.shape.Properties, o.order = map[string]*shape{}, []string{"any"}
	}
	switch v.kind() {
	case yamlfile.Null:
	case yamlfile.Mapping:
		for _, f := range v.node.Fields {
			o.order = append(o.order, f.Key)
			o.fields[f.Key] = field{at: placeOf(f.Position), node: f.Value}
		}
	default:
		v.problem("", "%s must be a mapping, but is %s", v.name, v.kind())
	}
	return o
}

// object is a mapping whose fields are taken by name; what is never asked for is unknown.
type object struct {
	value
	order  []string
	fields map[string]field
	known  []string
}

type field struct {
	at   place // of the key
	node *yamlfile.Node
}

// field takes the field with this name; it is absent when it is not written, or empty.
func (o *object) field(name string) value {
	o.known = append(o.known, name)
	path := joinPath(o.path, name)
	written, ok := o.fields[name]
	if !ok {
		return value{p: o.p, at: o.at, path: path, name: name, shape: o.shape.property(name)}
	}
	v := o.p.value(written.node, path, written.at).called(name)
	if v.kind() == yamlfile.Null {
		v.node = nil
	}
	return v
}

// entry takes a field of a mapping whose keys are the user's own; the key is part of the path as it is.
func (o *object) entry(name string) value {
	o.known = append(o.known, name)
	v := o.p.value(o.fields[name].node, fmt.Sprintf("%s[%s]", o.path, name), o.fields[name].at).called(name)
	if o.shape != nil {
		v.shape = &shape{}
		o.shape.Others = v.shape
	}
	return v
}

// required takes a field that must be there.
func (o *object) required(name, fix string) value {
	if o.shape != nil {
		o.shape.Required = append(o.shape.Required, name)
	}
	v := o.field(name)
	if !v.present() {
		v.problem(fix, "%s is missing", name)
	}
	return v
}

// ignored warns that a field has no effect, if it is set.
func (o *object) ignored(name, reason string) {
	if f := o.fields[name]; f.node != nil && f.node.Kind != yamlfile.Null {
		o.p.warn(value{at: f.at, path: joinPath(o.path, name)}, "%s.%s is ignored because %s", o.name, name, reason)
	}
}

// done reports every field that nobody took.
func (o *object) done() {
	if o.shape != nil {
		o.shape.Others = false
	}
	for _, name := range o.order {
		if !slices.Contains(o.known, name) {
			o.unknown(name)
		}
	}
}

func joinPath(path, name string) string {
	if translated, ok := jobPaths[name]; ok {
		name = translated
	}
	switch {
	case name == "":
		return path
	case path == "":
		return name
	}
	return path + "." + name
}

type pair struct {
	name  string
	value value
}

// pairs reads a mapping, or a list of mappings, whose keys are the user's own.
func (p *parsing) pairs(v value) []pair {
	v.shape.accepts("array")
	objects := []*object{}
	if v.kind() == yamlfile.List {
		for _, element := range v.list() {
			objects = append(objects, element.object())
		}
	} else {
		objects = append(objects, v.object())
	}
	var pairs []pair
	for _, o := range objects {
		for _, name := range o.order {
			pairs = append(pairs, pair{name, o.entry(name)})
		}
	}
	return pairs
}

func (p *parsing) warn(v value, format string, args ...any) {
	if len(p.warnings) == maxProblems {
		return
	}
	p.warnings = append(p.warnings, Problem{
		File: p.found.source.file, Line: v.at.line, Column: v.at.column, Path: v.path, What: fmt.Sprintf(format, args...),
	})
}
