package functions

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/weir-run/weir/internal/base/endpointurl"
)

// Limits of an endpoint's types, which each retained version of a job stores.
const (
	maxTypesBytes = 256 << 10
	maxHashBytes  = 64
)

// EndpointTypes is what an endpoint's service says about itself. The endpoint's describe command
// prints it; see docs/internals/remote-protocol.md.
type EndpointTypes struct {
	// Hash identifies the types. Only a replica of the service with the same hash runs messages.
	Hash      string           `json:"hash"`
	Functions []RemoteFunction `json:"functions"`
	// States belong to every function, unless it has its own state of the same name.
	States []RemoteValue `json:"states,omitempty"`
}

// RemoteFunction is a function of a described service.
type RemoteFunction struct {
	Type     TypeName        `json:"type"`
	Handlers []RemoteHandler `json:"handlers"`
	States   []RemoteValue   `json:"states,omitempty"`
}

// RemoteHandler is a handler of a RemoteFunction. The default handler has no name.
type RemoteHandler struct {
	HandlerSpec
	// Input is a JSON Schema. It is nil if the handler takes bytes or nothing.
	Input    json.RawMessage `json:"input,omitempty"`
	Text     bool            `json:"text,omitempty"`     // the input is a string without quotes
	Optional bool            `json:"optional,omitempty"` // it may be null
	Default  bool            `json:"default,omitempty"`  // it may be empty
}

// RemoteValue is a state of a described service.
type RemoteValue struct {
	Name string `json:"name"`
	Type string `json:"type"` // the type name that is stored with each value
	// Schema is a JSON Schema. It is nil for bytes.
	Schema   json.RawMessage `json:"schema,omitempty"`
	Optional bool            `json:"optional,omitempty"` // a value may be null
}

// DroppedField is a stored field of a remote function's state whose loss a deployment has accepted.
// The service's SDK refuses any other write that would erase a field.
type DroppedField struct {
	StateKey
	Field string `json:"field"` // a name, at any depth
}

// AddDropped adds the fields that d.DroppedFields lacks.
func (d *Dictionary) AddDropped(fields []DroppedField) {
	for _, f := range fields {
		if !slices.Contains(d.DroppedFields, f) {
			d.DroppedFields = append(slices.Clip(d.DroppedFields), f) // versions share the array
		}
	}
}

// Described reports whether the endpoint has opted in to described types.
func (e *Endpoint) Described() bool { return e.Types != nil }

// SetTypes replaces the endpoint's describe command with its output.
func (e *Endpoint) SetTypes(text []byte) error {
	types := new(EndpointTypes)
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(types); err != nil {
		return err
	}
	e.Describe, e.Types = "", types
	return nil
}

// Spec returns the function with the states that it can use, which include those of all functions.
func (t *EndpointTypes) Spec(f *RemoteFunction) *FunctionSpec {
	spec := &FunctionSpec{Type: f.Type, NamedOnly: true}
	for _, h := range f.Handlers {
		if h.Name == "" {
			spec.NamedOnly = false
		} else {
			spec.Handlers = append(spec.Handlers, h.HandlerSpec)
		}
	}
	for _, v := range slices.Concat(f.States, t.States) {
		if state := (StateSpec{Name: v.Name, Type: RemoteStateType}); !slices.Contains(spec.States, state) {
			spec.States = append(spec.States, state)
		}
	}
	return spec
}

// DescribedFunctions yields each function that a described endpoint runs. Its service may have others.
func (j *Job) DescribedFunctions(yield func(*Endpoint, *RemoteFunction) bool) {
	for _, e := range j.Endpoints() {
		for i := 0; e.Described() && i < len(e.Types.Functions); i++ {
			if f := &e.Types.Functions[i]; j.EndpointFor(f.Type) == e && !yield(e, f) {
				return
			}
		}
	}
}

// mayHaveFunction reports whether only a remote service can say if a function exists.
func (j *Job) mayHaveFunction(t TypeName) bool {
	e := j.EndpointFor(t)
	return e != nil && !e.Described()
}

func (e *Endpoint) readTypes(o *object) {
	e.Describe = o.field("describe").doc("The command that prints the service's [types](../python.md#change-a-type), " +
		"such as `python -m weir describe main:app`. `weir deploy`, `weir dev` and `weir resource` run it.").text("")
	types := o.field("types").doc("The output of `describe`, which `weir resource` writes in its place.")
	switch text := types.text(""); {
	case text == "":
	case e.Describe != "":
		types.problem("remove types", "an endpoint cannot have both describe and types")
	default:
		if err := e.SetTypes([]byte(text)); err != nil {
			types.problem("use describe, or copy the output of that command", "types: %v", err)
		}
	}
}

func (e *Endpoint) checkTypes(f *findings, path string) {
	if (e.Described() || e.Describe != "") && !endpointurl.Extended(e.URL) {
		f.add(path+".describe", "set protocol: weir, or remove describe", "only a service on Weir's SDK can describe its types")
	}
	if !e.Described() {
		return
	}
	path += ".describe"
	if text, err := json.Marshal(e.Types); err != nil || len(text) > maxTypesBytes {
		f.add(path, "split the service", "the types of %s have %d bytes; the limit is %d", e.Functions, len(text), maxTypesBytes)
		return
	}
	if len(e.Types.Hash) > maxHashBytes || checkName(e.Types.Hash) != nil {
		f.add(path, "", "the types of %s need a hash of 1 to %d letters and digits", e.Functions, maxHashBytes)
	}
	var names []string
	served := false
	for i := range e.Types.Functions {
		function := &e.Types.Functions[i]
		checkHandlers(f, path, e.Types.Spec(function))
		names = append(names, function.Type.String())
		served = served || e.Functions == function.Type || e.Functions == function.Type.AnyName()
	}
	if !served {
		f.add(path, "correct functions, or describe another application", "the service has no function %s; it has %.500s", e.Functions, fmt.Sprint(names))
	}
}
