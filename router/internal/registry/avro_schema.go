package registry

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

type avroKind uint8

// The numeric kinds are in the order of promotion.
const (
	avroNull avroKind = iota
	avroBoolean
	avroInt
	avroLong
	avroFloat
	avroDouble
	avroBytes
	avroString
	avroArray
	avroMap
	avroRecord
	avroEnum
	avroFixed
	avroUnion
)

var avroKinds = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string", "array", "map", "record", "enum", "fixed"}

// avroType is a node of a parsed schema. Recursive types form cycles.
type avroType struct {
	kind    avroKind
	name    string // the full name, or the name of the kind
	aliases []any
	logical logical

	fields        []avroField
	symbols       []string
	index         map[string]int // of fields or symbols
	defaultSymbol string
	element       *avroType
	branches      []*avroType
	size          int
}

type avroField struct {
	name       string
	aliases    []any
	of         *avroType
	fallback   *token // the default, which is checked only if it is used
	hasDefault bool
}

func (t *avroType) named() bool { return t.kind >= avroRecord && t.kind <= avroFixed }

func shortName(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

type object = map[string]any

// as returns a generic JSON value as a T, or the zero value.
func as[T any](v any) T {
	t, _ := v.(T)
	return t
}

// asInt accepts a number with or without quotes.
func asInt(v any) (int, bool) {
	n, err := strconv.ParseInt(cmp.Or(as[string](v), string(as[json.Number](v))), 10, 32)
	return int(n), err == nil
}

// avroParser accepts every schema that determines an encoding, because registries hold schemas that
// the specification forbids.
type avroParser struct {
	named      map[string]*avroType
	references []avroReference
	err        error
	strict     bool
}

// avroReference is the use of a name before its definition.
type avroReference struct {
	into            **avroType
	name, namespace string
}

var validAvroName = regexp.MustCompile(`^[A-Za-z_]\w*(\.[A-Za-z_]\w*)*$`)

// parseAvro parses a schema. strict is for a job's own schema, which its author can correct.
func parseAvro(text string, dependencies []dependency, strict bool) (*avroType, error) {
	p := avroParser{named: map[string]*avroType{}, strict: strict}
	var root *avroType
	for _, d := range append(dependencies, dependency{text: text}) {
		v, err := parseJSON([]byte(d.text))
		if err != nil {
			return nil, err
		}
		p.parse(&root, v, "", nil, 0)
		for _, r := range p.references {
			if *r.into = p.lookup(r.name, r.namespace); *r.into == nil {
				p.fail("type %.80q is not defined", r.name)
			}
		}
		p.references = nil
	}
	if p.err != nil || !strict {
		return root, p.err
	}
	return root, p.checkDefaults()
}

func (p *avroParser) lookup(name, namespace string) *avroType {
	return cmp.Or(p.named[qualify(name, namespace)], p.named[name])
}

func qualify(name, namespace string) string {
	if !strings.Contains(name, ".") {
		name = namespace + "." + name
	}
	return strings.TrimPrefix(name, ".")
}

func (p *avroParser) checkDefaults() error {
	e := newAvroEncoder(nil, 0)
	for _, name := range slices.Sorted(maps.Keys(p.named)) {
		for _, f := range p.named[name].fields {
			if !f.hasDefault {
				continue
			}
			if err := e.defaultValue(&f, 0); err != nil {
				return inField(f.name, err)
			}
		}
	}
	return nil
}

func (p *avroParser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf(format, args...)
	}
}

// tolerate handles a violation that does not prevent decoding.
func (p *avroParser) tolerate(format string, args ...any) {
	if p.strict {
		p.fail(format, args...)
	}
}

func (p *avroParser) checkName(name string) {
	if name == "" || len(name) > maxNameBytes {
		p.fail("a name has %d bytes; it must have 1 to %d", len(name), maxNameBytes)
	} else if p.strict && !validAvroName.MatchString(name) {
		p.fail("name %.80q is invalid", name)
	}
}

// parse stores the type that v describes. field is the enclosing field, if any: some producers put
// the attributes of a type there.
func (p *avroParser) parse(into **avroType, v any, namespace string, field object, depth int) {
	if depth > maxAvroDepth {
		p.fail("it is nested more than %d levels deep", maxAvroDepth)
	}
	if p.err != nil {
		return
	}
	if branches, ok := v.([]any); ok {
		*into = p.union(branches, namespace, field, depth)
		return
	}
	attributes, name := as[object](v), as[string](v)
	if attributes != nil {
		if name = as[string](attributes["type"]); name == "" {
			p.parse(into, attributes["type"], namespace, field, depth+1)
			return
		}
	} else if field["type"] == name && slices.Index(avroKinds, name) >= int(avroArray) && p.lookup(name, namespace) == nil {
		attributes = field
	}
	if name == "error" && attributes["fields"] != nil {
		name = "record"
	}
	kind := slices.Index(avroKinds, name)
	if kind < 0 || kind >= int(avroArray) && attributes == nil {
		if *into = p.named[qualify(name, namespace)]; *into == nil {
			p.references = append(p.references, avroReference{into, name, namespace})
		}
		return
	}
	t := &avroType{kind: avroKind(kind), name: name}
	switch *into = t; {
	case t.kind == avroArray:
		p.parse(&t.element, attributes["items"], namespace, nil, depth+1)
	case t.kind == avroMap:
		p.parse(&t.element, attributes["values"], namespace, nil, depth+1)
	case t.named():
		p.define(t, attributes, namespace, depth)
	}
	t.logical = p.logical(t, attributes, field)
}

func (p *avroParser) union(branches []any, namespace string, field object, depth int) *avroType {
	t, seen := &avroType{kind: avroUnion, name: "union", branches: make([]*avroType, len(branches))}, map[string]bool{}
	for i, branch := range branches {
		p.parse(&t.branches[i], branch, namespace, field, depth+1)
		b := t.branches[i] // nil for a forward reference
		if b == nil || b.kind != avroNull {
			field = nil
		}
		switch {
		case b == nil:
		case b.kind == avroUnion:
			p.fail("a union contains a union")
		case seen[b.name]:
			p.tolerate("a union contains %s twice", b.name)
		default:
			seen[b.name] = true
		}
	}
	return t
}

func (p *avroParser) define(t *avroType, attributes object, namespace string, depth int) {
	if own, ok := attributes["namespace"].(string); ok {
		namespace = own
	}
	t.name = qualify(as[string](attributes["name"]), namespace)
	namespace = t.name[:max(strings.LastIndexByte(t.name, '.'), 0)]
	if p.checkName(t.name); p.named[t.name] != nil { // several references may each contain a shared type
		p.tolerate("type %s is defined twice", t.name)
	}
	p.named[t.name], t.aliases, t.index = t, as[[]any](attributes["aliases"]), map[string]int{}
	var complete bool
	switch t.kind {
	case avroFixed:
		t.size, complete = asInt(attributes["size"])
	case avroEnum:
		for i, symbol := range as[[]any](attributes["symbols"]) {
			t.symbols = append(t.symbols, as[string](symbol))
			t.index[t.symbols[i]] = i
		}
		t.defaultSymbol, complete = as[string](attributes["default"]), attributes["symbols"] != nil
	default:
		var fields []any
		fields, complete = attributes["fields"].([]any)
		p.fields(t, fields, namespace, depth)
	}
	if !complete || t.size < 0 {
		p.fail("%s %s lacks its fields, symbols or size", avroKinds[t.kind], t.name)
	}
}

func (p *avroParser) fields(t *avroType, fields []any, namespace string, depth int) {
	t.fields = make([]avroField, len(fields))
	for i := 0; i < len(fields) && p.err == nil; i++ {
		f, attributes := &t.fields[i], as[object](fields[i])
		f.name, f.aliases = as[string](attributes["name"]), as[[]any](attributes["aliases"])
		fallback, hasDefault := attributes["default"]
		f.fallback, f.hasDefault = tokenize(fallback), hasDefault
		p.checkName(f.name)
		if t.index[f.name] = i; len(t.index) <= i {
			p.fail("record %s has two fields named %.80q", t.name, f.name)
		}
		p.parse(&f.of, attributes["type"], namespace, attributes, depth+1)
	}
}

// logical ignores an invalid logical type, as the specification requires.
func (p *avroParser) logical(t *avroType, attributes, field object) logical {
	attribute := func(name string) any {
		if v := attributes[name]; v != nil || field["logicalType"] == nil {
			return v
		}
		return field[name]
	}
	l := avroLogicals[avroKinds[t.kind]+" "+as[string](attribute("logicalType"))]
	switch {
	case l.kind == logicalDecimal:
		l.precision, _ = asInt(attribute("precision"))
		l.scale, _ = asInt(attribute("scale"))
		if l.precision > 0 && l.scale >= 0 && l.scale <= l.precision &&
			(t.kind == avroBytes || float64(l.precision) <= math.Log10(2)*(8*float64(t.size)-1)) {
			return l
		}
		p.tolerate("a decimal with precision %d and scale %d is invalid", l.precision, l.scale)
	case l.kind == logicalUUID && t.size != 16, l.kind == logicalDuration && t.size != 12:
	case l.kind != notLogical:
		return l
	}
	return connectLogical(cmp.Or(as[string](attributes["connect.name"]), t.name), attributes["connect.parameters"])
}
