package deployplan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/shape"
)

// addDescribed adds the functions, handlers and states of the described endpoints that both versions
// have, or that only job has. A state of all functions has the name of its endpoint.
func addDescribed(parts map[part]settings, job, other *functions.Job) {
	addStates := func(owner functions.TypeName, states []functions.RemoteValue) {
		for _, v := range states {
			s := fieldsOf(v.Schema)
			s["type"] = value{text: v.Type}
			parts[part{"state", owner.String() + " " + v.Name}] = s
		}
	}
	for _, e := range job.Endpoints() {
		if other == nil && e.Described() { // the state that packs them all
			delete(parts, part{"state", e.Functions.AnyName().String() + " " + functions.RemoteState})
		}
	}
	for e, f := range job.DescribedFunctions {
		if other != nil && other.EndpointFor(f.Type) != nil && !other.EndpointFor(f.Type).Described() {
			continue // opting in or out adds or removes none of them
		}
		parts[part{"function", f.Type.String()}] = settings{}
		for _, h := range f.Handlers {
			s := fieldsOf(h.Input)
			s["access"] = value{text: h.Access}
			parts[part{"handler", strings.TrimSuffix(f.Type.String()+"#"+h.Name, "#")}] = s
		}
		addStates(f.Type, f.States)
		addStates(e.Functions, e.Types.States)
	}
}

// fieldsOf returns the JSON type at each path of a schema.
func fieldsOf(schema []byte) settings {
	s := settings{}
	described, _ := shape.Parse(schema) // a missing one has no paths
	for path, kinds := range described.Paths() {
		s[path] = value{text: kinds}
	}
	return s
}

// changedTypes says which services must be released together with the next version.
func changedTypes(current, next *functions.Job) (notes []string) {
	for _, e := range next.Endpoints() {
		at := slices.IndexFunc(current.Endpoints(), func(old *functions.Endpoint) bool { return old.Functions == e.Functions && old.Described() })
		switch {
		case e.Described() && (at < 0 || current.Endpoints()[at].Types.Hash != e.Types.Hash):
			notes = append(notes, fmt.Sprintf("messages for %s wait until they reach a replica of its service with the types %s, so run the code of this version there", e.Functions, e.Types.Hash))
		case !e.Described() && at >= 0:
			notes = append(notes, fmt.Sprintf("the endpoint %s does not describe its types in this version, so this and later releases of its service are not checked", e.Functions))
		}
	}
	return notes
}
