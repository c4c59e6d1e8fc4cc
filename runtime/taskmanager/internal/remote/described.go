package remote

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/statefun"
)

// errNoEcho reports a service that has not confirmed its types. Its result may be that of other code.
var errNoEcho = fmt.Errorf("%w: the service does not confirm the deployed types", statefun.ErrUnavailable)

// typesOf returns the hash that a function's service must have, and the encoded fields that it may
// erase. Both are nil unless its endpoint is described.
func (d *Dispatcher) typesOf(t functions.TypeName, spec *functions.Endpoint) (hash, drops []byte) {
	if !spec.Described() {
		return nil, nil
	}
	for _, f := range d.Scope.Plan.DroppedFields {
		if f.Function == t {
			drops = statefun.AppendDrop(drops, f.State, f.Field)
		}
	}
	return []byte(spec.Types.Hash), drops
}
