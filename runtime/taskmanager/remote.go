package taskmanager

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/remote"
)

// EndpointClient sends requests to an endpoint of remote functions.
type EndpointClient = remote.Client

// storedAddress is functions.Job.StoredAddress for the version that receives calls.
func (g *gateway) storedAddress(function string, key []byte) (string, []byte) {
	if p := g.plan.Load(); p != nil && p.HasRemote {
		return p.Job.StoredAddress(function, key)
	}
	return function, key
}

// storedCall returns call, or for a remote function a copy with its stored address and value type.
func (g *gateway) storedCall(call *router.Call) *router.Call {
	function, key := g.storedAddress(call.Type, call.Key)
	if function == call.Type {
		return call
	}
	stored := *call
	stored.Type, stored.Key = function, key
	if valueType := statefun.TypeOf(call.ContentType); valueType != "" {
		stored.Ext = functions.AppendExt(slices.Clip(call.Ext), functions.TagType, []byte(valueType))
	}
	return &stored
}

// lookup returns the running attempt that has a function, and whether any job here has had it. An
// exact name takes precedence over a wildcard. In a cluster, only the JobManager knows whether
// another job has the exact name.
func (f *front) lookup(call *router.Call) (g *gateway, known bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := ownerKey(call.Namespace, call.Type)
	if _, known = f.known[key]; known || f.leader != nil {
		return f.owners[key], known
	}
	key = ownerKey(call.Namespace, functions.WildcardOf(call.Type))
	if g = f.owners[key]; g != nil {
		if stored, _ := g.storedAddress(call.Type, nil); stored == call.Type {
			return nil, false // the endpoint refuses this name
		}
	}
	_, known = f.known[key]
	return g, known
}
