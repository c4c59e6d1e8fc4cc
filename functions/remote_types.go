package functions

import "encoding/json"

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
	Input json.RawMessage `json:"input,omitempty"`
}

// RemoteValue is a state of a described service.
type RemoteValue struct {
	Name string `json:"name"`
	Type string `json:"type"` // the type name that is stored with each value
	// Schema is a JSON Schema. It is nil for bytes.
	Schema json.RawMessage `json:"schema,omitempty"`
}

// Described reports whether the endpoint has opted in to described types.
func (e *Endpoint) Described() bool { return e.Types != nil }
