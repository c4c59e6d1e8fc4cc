package functions

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"time"
)

// shape is the JSON Schema of one value in module.yaml.
//
// The schema is recorded from the parser, so the two cannot disagree. JSONSchema runs each kind's
// reader on a value that has a shape instead of a node. Such a value counts as present, and notes
// the fields, types and defaults that the reader asks for.
type shape struct {
	Description string            `json:"description,omitempty"`
	Types       []string          `json:"type,omitempty"`
	Pattern     string            `json:"pattern,omitempty"`
	Default     any               `json:"default,omitempty"`
	Enum        []any             `json:"enum,omitempty"`
	AnyOf       []*shape          `json:"anyOf,omitempty"`
	Items       *shape            `json:"items,omitempty"`
	Required    []string          `json:"required,omitempty"`
	Properties  map[string]*shape `json:"properties,omitempty"`
	Others      any               `json:"additionalProperties,omitempty"` // false or a *shape
}

// Patterns for the strings that may stand for another type.
const (
	referencePattern = `\$\{`
	integerPattern   = `^[+-]?[0-9]+$`
	booleanPattern   = `^([Tt]rue|TRUE|[Ff]alse|FALSE|[Yy]es|YES|[Nn]o|NO|[Oo]n|ON|[Oo]ff|OFF)$`
)

// accepts notes JSON types. Null is always one of them, because it means absent.
func (s *shape) accepts(types ...string) {
	if s != nil {
		s.Types = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.Types, types, []string{"null"}))))
	}
}

// acceptsSpelled notes a type that may also be a reference, or a string that matches pattern.
func (s *shape) acceptsSpelled(jsonType, pattern string) {
	if s.accepts(jsonType, "string"); s != nil {
		s.Pattern = cmp.Or(s.Pattern, referencePattern) + "|" + pattern
	}
}

func (s *shape) defaultsTo(fallback any) {
	switch d, isDuration := fallback.(time.Duration); {
	case s == nil || reflect.ValueOf(fallback).IsZero() || d < 0:
	case isDuration:
		s.Default = d.String()
	default:
		s.Default = fallback
	}
}

func (s *shape) property(name string) *shape {
	if s == nil {
		return nil
	}
	s.Properties[name] = cmp.Or(s.Properties[name], &shape{})
	return s.Properties[name]
}

// doc describes a value for editors and the reference page, and lists its choices if it has any.
func (v value) doc(text string, choices ...string) value {
	if v.shape == nil {
		return v
	}
	if v.shape.Description = text; len(choices) > 0 {
		listed := &shape{}
		for _, choice := range choices {
			listed.Enum = append(listed.Enum, choice)
		}
		v.shape.AnyOf = []*shape{listed, {Types: []string{"null", "string"}, Pattern: referencePattern}}
	}
	return v
}

// JSONSchema returns a JSON Schema (draft 7) for the documents of module.yaml, with all registered
// kinds. It covers names, types and choices; ParseJob also checks ranges and combinations.
func JSONSchema() []byte {
	type keywords = map[string]any
	all, _ := documentKinds()
	names, specs := &shape{}, []keywords{}
	for _, kind := range all {
		spec := &shape{}
		p := &parsing{found: findings{source: newSource("")}, job: &Job{}, defaultStart: earliest}
		kind.read(p, value{p: p, shape: spec}.object())
		if k := connectorKind(kind.name); k != nil {
			spec.Description = k.Doc
		}
		names.Enum = append(names.Enum, kind.name)
		specs = append(specs, keywords{
			"if":   &shape{Required: []string{"kind"}, Properties: map[string]*shape{"kind": {Enum: []any{kind.name}}}},
			"then": &shape{Properties: map[string]*shape{"spec": spec}},
		})
	}
	text, err := json.MarshalIndent(keywords{
		"$schema": "http://json-schema.org/draft-07/schema#", "title": "Weir module.yaml",
		"type": []string{"null", "object"}, "properties": keywords{"kind": names, "spec": true}, "allOf": specs,
		"if":   &shape{Required: []string{"version", "module"}}, // the layout of StateFun 3.0 is not checked
		"else": &shape{Required: []string{"kind"}, Properties: map[string]*shape{"kind": {}, "spec": {}}, Others: false},
	}, "", "  ")
	if err != nil {
		panic(fmt.Sprintf("functions: encode the JSON Schema: %v", err))
	}
	// One line per list of strings halves the length.
	return regexp.MustCompile(`\[(\n +".*)+\n +\]`).ReplaceAllFunc(append(text, '\n'), func(list []byte) []byte {
		return bytes.Join(bytes.Fields(list), []byte(" "))
	})
}
