package registry

import (
	"slices"
	"strings"

	"github.com/weir-run/weir/router/internal/expr"
)

// jsonCodec passes on the payload of a JSON Schema record without validating it. The schema only
// tells expressions which numbers are doubles.
type jsonCodec struct{ of *expr.Type }

func (c jsonCodec) decode(o *Output, f Frame) {
	if o.fits(len(f.Payload)) {
		o.JSON, o.Type = append(o.JSON, f.Payload...), c.of
	}
}

func (jsonCodec) appendFromJSON(b, value []byte) ([]byte, error) { return append(b, value...), nil }

// maxJSONSchemaSteps bounds the expansion of $ref. The walk is breadth first, so the limit cuts
// off only the deep levels of a recursive schema.
const maxJSONSchemaSteps = 20_000

var pointerUnescapes = strings.NewReplacer("~1", "/", "~0", "~")

// newJSONCodec also returns an estimate of the codec's memory.
func newJSONCodec(text string, dependencies []dependency) (jsonCodec, int) {
	documents := object{}
	for _, d := range append(dependencies, dependency{text: text}) {
		documents[d.name], _ = parseJSON([]byte(d.text)) // records are readable without their schema
	}
	type visit struct {
		into     *expr.Type
		schema   any
		document string
	}
	queue := []visit{{&expr.Type{}, documents[""], ""}}
	for i := 0; i < len(queue); i++ {
		v, schema := queue[i], as[object](queue[i].schema)
		const jsonTypes = 7
		if types := as[[]any](schema["type"]); schema["type"] == "number" || len(types) <= jsonTypes && slices.Contains(types, "number") {
			v.into.Double = true
		}
		if len(queue) > maxJSONSchemaSteps {
			continue
		}
		for name, property := range as[object](schema["properties"]) {
			queue = append(queue, visit{memberType(v.into, name), property, v.document})
		}
		for _, keyword := range []string{"items", "additionalProperties"} {
			if element := as[object](schema[keyword]); element != nil {
				queue = append(queue, visit{elementType(v.into), element, v.document})
			}
		}
		for _, keyword := range []string{"oneOf", "anyOf", "allOf"} {
			for _, alternative := range as[[]any](schema[keyword]) {
				queue = append(queue, visit{v.into, alternative, v.document})
			}
		}
		if reference, ok := schema["$ref"].(string); ok && len(reference) <= maxNameBytes {
			document, pointer, _ := strings.Cut(reference, "#")
			if document != "" {
				v.document = document
			}
			v.schema = documents[v.document]
			for _, name := range strings.Split(pointer, "/")[1:] {
				v.schema = as[object](v.schema)[pointerUnescapes.Replace(name)]
			}
			queue = append(queue, v)
		}
	}
	return jsonCodec{queue[0].into}, len(queue) * objectBytes
}

// memberType returns the type of a member of t, and adds it if necessary.
func memberType(t *expr.Type, name string) *expr.Type {
	if t.Fields == nil {
		t.Fields = map[string]*expr.Type{}
	}
	if t.Fields[name] == nil {
		t.Fields[name] = &expr.Type{}
	}
	return t.Fields[name]
}

// elementType returns the type of the elements of t, and adds it if necessary.
func elementType(t *expr.Type) *expr.Type {
	if t.Elem == nil || t.Elem == expr.Marked {
		t.Elem = &expr.Type{}
	}
	return t.Elem
}
