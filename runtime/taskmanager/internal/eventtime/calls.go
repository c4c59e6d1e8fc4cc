package eventtime

import (
	"iter"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

// outageMillis is how long calls to a service must fail before unrelated windows stop waiting.
const outageMillis = 2000

// outages tracks the services whose calls are failing.
type outages struct {
	since  map[string]int64 // by Scope.Steady
	recent bool             // one has not yet lasted for outageMillis
}

// update returns the services that count as down.
func (o *outages) update(calls iter.Seq[outbound.PendingCall], steady int64) (down []string) {
	before := o.since
	o.since, o.recent = map[string]int64{}, false
	for call := range calls {
		if call.Failing {
			o.since[call.Service] = steady
		}
	}
	for service := range o.since {
		if began, ok := before[service]; ok {
			o.since[service] = began
		}
		if steady-o.since[service] >= outageMillis {
			down = append(down, service)
		} else {
			o.recent = true
		}
	}
	return down
}

// HoldForCalls is Hold for service calls. Modules do not declare where they send, so any result may
// reach any function. The exception is an outage, which can last for hours: a window then stops
// waiting for the calls of an unrelated window's firings. p may be nil.
func (c *Clock) HoldForCalls(p *wire.Progress, calls iter.Seq[outbound.PendingCall]) {
	if p == nil {
		return
	}
	down := c.outages.update(calls, c.scope.Steady)
	for function := range p.Limits {
		id := c.scope.Plan.IDs[function]
		var fired map[uint16]int64
		if len(down) > 0 && c.committed.Input != functions.EndOfTime && !p.Ended {
			fired = c.unrelatedFirings(id)
		}
		from, first := c.onTimeFrom(id), outbound.PendingCall{EventTime: never}
		for call := range calls {
			until, unrelated := fired[call.Function]
			if call.EventTime < from || unrelated && call.EventTime <= until && call.Failing && slices.Contains(down, call.Service) {
				continue
			}
			if call.EventTime < first.EventTime || call.EventTime == first.EventTime && call.Service < first.Service {
				first = call
			}
		}
		p.Limit(function, first.EventTime-1, "calls to service "+first.Service)
	}
}

// unrelatedFirings returns, by function, the event time up to which its work stems from the firings
// of windows that do not feed the window function id. It returns nil if it is not known yet where
// the messages of id come from.
func (c *Clock) unrelatedFirings(id uint16) map[uint16]int64 {
	all := c.scope.Plan.Functions
	if all[id].Windows == nil || len(c.committed.Senders[c.name(id)]) == 0 && !c.readsIngress(&all[id]) {
		return nil
	}
	feeding, fired := c.upstream(id), map[uint16]int64{}
	for caller := range uint16(len(all)) {
		if slices.Contains(feeding, caller) {
			continue
		}
		for _, source := range c.upstream(caller) {
			if all[source].Windows != nil && all[source].EventTime != nil && !slices.Contains(feeding, source) {
				fired[caller] = max(fired[caller], c.scope.Watermark(source))
			}
		}
	}
	return fired
}

func (c *Clock) readsIngress(f *plan.Function) bool {
	return slices.ContainsFunc(c.sources, func(s *Source) bool {
		return slices.ContainsFunc(s.spec.Topics, func(t functions.IngressTopic) bool { return slices.Contains(t.Targets, f.Name) })
	})
}

// upstream returns a function and those that have sent to it or are declared to, directly or not.
func (c *Clock) upstream(id uint16) []uint16 {
	found := []uint16{id}
	add := func(name string) {
		if other, ok := c.scope.Plan.IDs[name]; ok && !slices.Contains(found, other) {
			found = append(found, other)
		}
	}
	for i := 0; i < len(found); i++ {
		for _, sender := range c.committed.Senders[c.name(found[i])] {
			add(sender)
		}
		if spec := c.scope.Plan.Functions[found[i]].EventTime; spec != nil {
			for _, name := range spec.After {
				add(name.String())
			}
		}
	}
	return found
}

// newSenders returns the pairs of sender and target that no checkpoint has recorded yet.
func (c *Clock) newSenders() (sent [][2]string) {
	if len(c.scope.Plan.EventTime) < 2 || len(c.scope.Plan.Job.Services) == 0 {
		return nil
	}
	for _, e := range c.scope.Load.Edges() {
		if e.From.Kind != wire.NodeFunction || e.To.Kind != wire.NodeFunction || e.From == e.To {
			continue
		}
		if sender, target := c.name(e.From.Index), c.name(e.To.Index); !slices.Contains(c.committed.Senders[target], sender) {
			sent = append(sent, [2]string{sender, target})
		}
	}
	return sent
}
