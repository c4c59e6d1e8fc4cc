package functions

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/endpointurl"
)

// The names and states of remote functions are unknown at deployment, so they cannot have IDs in
// the Dictionary. Instead, all remote functions of a namespace are stored as one function,
// "namespace/*", with one state. Its keys are "name/id", and its state packs the named values.
const (
	Wildcard        = "*"
	RemoteState     = "values"
	RemoteStateType = "statefun"
)

// NamePlaceholder stands for the function's name in an endpoint's URL.
const NamePlaceholder = "{function.name}"

// PlaygroundEgress is the ID of the egress of StateFun's playground.
const PlaygroundEgress = "io.statefun.playground/egress"

// Endpoint is an HTTP service that runs functions with StateFun's request-reply protocol.
type Endpoint struct {
	Functions      TypeName      `json:"functions"` // the name may be Wildcard
	URL            string        `json:"url"`       // ends with "#{replies}" for replies, or "#{weir}" for protocol: weir
	MaxBatch       int           `json:"maxBatch"`  // messages per request; 0 is no limit
	CallTimeout    time.Duration `json:"callTimeout"`
	ConnectTimeout time.Duration `json:"connectTimeout"`
	ReadTimeout    time.Duration `json:"readTimeout,omitempty"`
	WriteTimeout   time.Duration `json:"writeTimeout,omitempty"`
	IdleTimeout    time.Duration `json:"idleTimeout"`
	Connections    int           `json:"connections"` // per task
	MaxBytes       int           `json:"maxBytes"`    // of a request or a response
	TLS            *TLS          `json:"tls,omitempty"`
	// Retry applies to errors of the function. If it is nil, a message is retried until it has
	// failed for CallTimeout while other messages succeed.
	Retry *Retry `json:"retry,omitempty"`
	// Command starts the service in weir dev. It never reaches a server.
	Command string `json:"-"`
	// Describe prints Types. A client replaces it with them, and a server refuses it.
	Describe string `json:"describe,omitempty"`
	// Types is nil unless the endpoint has a describe command.
	Types *EndpointTypes `json:"types,omitempty"`
}

// Playground holds the ports of StateFun's playground ingress and egress, or 0.
type Playground struct{ IngressPort, EgressPort int }

// Remote reports whether m stands for the endpoints of a namespace instead of a WASM module.
func (m *Module) Remote() bool { return len(m.Endpoints) > 0 }

// DescribeRemote sets the description of a remote module.
func (m *Module) DescribeRemote() {
	m.Description = &Description{Functions: []FunctionSpec{{
		Type:   m.Endpoints[0].Functions.AnyName(),
		States: []StateSpec{{Name: RemoteState, Type: RemoteStateType}},
	}}}
}

// Types returns the function types that m provides. Those of endpoints may be wildcards.
func (m *Module) Types() (types []TypeName) {
	for i := range m.Endpoints {
		types = append(types, m.Endpoints[i].Functions)
	}
	if m.Remote() || m.Description == nil {
		return types
	}
	for i := range m.Description.Functions {
		types = append(types, m.Description.Functions[i].Type)
	}
	return types
}

// Endpoints returns the endpoints of all modules.
func (j *Job) Endpoints() (all []*Endpoint) {
	for i := range j.Modules {
		for k := range j.Modules[i].Endpoints {
			all = append(all, &j.Modules[i].Endpoints[k])
		}
	}
	return all
}

// AnyName returns the wildcard of t's namespace.
func (t TypeName) AnyName() TypeName { return TypeName{t.Namespace, Wildcard} }

// WildcardOf is AnyName for "namespace/name".
func WildcardOf(function string) string {
	namespace, _, _ := strings.Cut(function, "/")
	return namespace + "/" + Wildcard
}

// parsePattern is like ParseTypeName, and also accepts "namespace/*".
func parsePattern(s string) (TypeName, error) {
	if namespace, ok := strings.CutSuffix(s, "/"+Wildcard); ok && checkName(namespace) == nil {
		return TypeName{namespace, Wildcard}, nil
	}
	return ParseTypeName(s)
}

// EndpointFor returns the endpoint that runs a function type, or nil. WASM functions and exact
// endpoints take precedence over a wildcard.
func (j *Job) EndpointFor(t TypeName) *Endpoint {
	var wildcard *Endpoint
	for i := range j.Modules {
		for k := range j.Modules[i].Endpoints {
			switch e := &j.Modules[i].Endpoints[k]; e.Functions {
			case t.AnyName():
				wildcard = e
			case t:
				return e
			}
		}
	}
	if wildcard == nil || !wildcard.accepts(t.Name) {
		return nil
	}
	for i := range j.Modules {
		d := j.Modules[i].Description
		if d != nil && slices.ContainsFunc(d.Functions, func(f FunctionSpec) bool { return f.Type == t }) {
			return nil
		}
	}
	return wildcard
}

// mayHaveHandler reports whether only a remote function's service can say if it has a handler.
func (j *Job) mayHaveHandler(t TypeName, handler string) bool {
	e := j.EndpointFor(t)
	return e != nil && !e.Described() && endpointurl.Extended(e.URL) && checkName(handler) == nil
}

// accepts reports whether a name is safe to put in the URL. Senders choose it, so it must not lead
// to another directory or domain.
func (e *Endpoint) accepts(name string) bool {
	_, rest, _ := strings.Cut(e.URL, "://")
	host, _, _ := strings.Cut(rest, "/")
	if strings.Contains(host, NamePlaceholder) && strings.Contains(name, ".") {
		return false
	}
	return checkName(name) == nil && strings.Trim(name, ".") != ""
}

// StoredAddress returns the function type and key under which an address is routed and stored. It
// changes only the addresses of remote functions.
func (j *Job) StoredAddress(function string, key []byte) (string, []byte) {
	namespace, name, _ := strings.Cut(function, "/")
	if j.EndpointFor(TypeName{namespace, name}) == nil {
		return function, key
	}
	if len(key) > 0 { // an empty key stays invalid
		key = AppendRemoteKey(make([]byte, 0, len(name)+1+len(key)), name, key)
	}
	return namespace + "/" + Wildcard, key
}

// AppendRemoteKey appends the stored key of a remote function's address.
func AppendRemoteKey(b []byte, name string, id []byte) []byte {
	return append(append(append(b, name...), '/'), id...)
}

// SplitRemoteKey is the inverse of AppendRemoteKey.
func SplitRemoteKey(key []byte) (name, id []byte) {
	name, id, _ = bytes.Cut(key, []byte("/"))
	return name, id
}

// UserAddress is the inverse of Job.StoredAddress.
func UserAddress(stored TypeName, key []byte) (TypeName, []byte) {
	if stored.Name != Wildcard {
		return stored, key
	}
	name, id := SplitRemoteKey(key)
	return TypeName{stored.Namespace, string(name)}, id
}
