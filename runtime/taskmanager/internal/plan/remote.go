package plan

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/endpointurl"
)

// Remote reports whether f stands for the remote functions of a namespace.
func (f *Function) Remote() bool { return f.Name.Name == functions.Wildcard }

// maxHandlerBytes is the limit of a name in a function type too.
const maxHandlerBytes = 255

// MayHaveHandler reports whether a stored address belongs to a service that checks the names of its
// handlers itself.
func (p *Plan) MayHaveHandler(f *Function, key []byte, handler string) bool {
	if !f.Remote() || handler == "" || len(handler) > maxHandlerBytes {
		return false
	}
	t, _ := functions.UserAddress(f.Name, key)
	e := p.Job.EndpointFor(t)
	return e != nil && endpointurl.Extended(e.URL)
}

// linkRemote links a module of endpoints, which has nothing to load.
func (p *Plan) linkRemote(i int, dictionary *functions.Dictionary) error {
	module := &p.Job.Modules[i]
	p.Modules, p.HasRemote, p.HasTTL = append(p.Modules, remoteModule{}), true, true
	p.HasRemoteIDs = p.HasRemoteIDs || slices.ContainsFunc(module.Endpoints, func(e functions.Endpoint) bool { return e.Described() })
	if err := p.linkModule(i, module, dictionary); err != nil {
		return err
	}
	p.Expiring = append(p.Expiring, p.Functions[p.IDs[module.File]].States...)
	return nil
}

// remoteModule has no instances.
type remoteModule struct{}

func (remoteModule) NewInvoker(func(int, []byte)) (Invoker, error) { return nil, nil }
func (remoteModule) Close()                                        {}

// addTarget adds a WASM or remote function to a route.
func (p *Plan) addTarget(r *Route, target functions.TypeName) {
	if p.Job.EndpointFor(target) != nil {
		if r.RemoteNames == nil {
			r.RemoteNames = map[int]string{}
		}
		r.RemoteNames[len(r.Targets)], target = target.Name, target.AnyName()
	}
	r.Targets = append(r.Targets, p.IDs[target.String()])
}

// Key returns the stored key of a record for the route's ith target.
func (r *Route) Key(i int, key []byte) []byte {
	name, remote := r.RemoteNames[i]
	if !remote {
		return key
	}
	return functions.AppendRemoteKey(make([]byte, 0, len(name)+1+len(key)), name, key)
}
