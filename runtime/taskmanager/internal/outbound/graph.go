package outbound

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/load"
)

// nodes returns a call's nodes in the job graph, unless a later version has removed the service.
func (d *Dispatcher) nodes(c *call) (caller, service wire.Node, ok bool) {
	i := slices.IndexFunc(d.Scope.Plan.Job.Services, func(s functions.Service) bool { return s.ID == c.Service })
	return load.Function(c.timer.Message.Sender), wire.Node{Kind: wire.NodeService, Index: uint16(i)}, i >= 0
}

// count counts a call, or its result, on the job graph.
func (d *Dispatcher) count(c *call, result bool) {
	from, to, ok := d.nodes(c)
	if result {
		from, to = to, from
	}
	if ok {
		d.Scope.Load.Sent(from, to, 1)
	}
}

func (d *Dispatcher) countFailure(c *call, gaveUp bool) {
	if from, to, ok := d.nodes(c); ok {
		d.Scope.Load.Failed(from, to, gaveUp)
	}
}
