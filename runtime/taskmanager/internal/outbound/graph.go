package outbound

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/load"
)

// count counts a call, or its result, on the job graph.
func (d *Dispatcher) count(c *call, result bool) {
	i := slices.IndexFunc(d.Scope.Plan.Job.Services, func(s functions.Service) bool { return s.ID == c.Service })
	if i < 0 { // a later version has removed the service
		return
	}
	from, to := load.Function(c.timer.Message.Sender), wire.Node{Kind: wire.NodeService, Index: uint16(i)}
	if result {
		from, to = to, from
	}
	d.Scope.Load.Sent(from, to, 1)
}
