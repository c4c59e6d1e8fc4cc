package functions

import (
	"fmt"
	"slices"
)

// OrderSpec makes a function receive each key's messages in event-time order.
type OrderSpec struct {
	// Priority lists the handlers whose messages go first among those with the same time. The
	// default handler is "".
	Priority []string `json:"priority,omitempty"`
	// AcceptLate delivers late messages at once. Otherwise they become dead letters.
	AcceptLate bool `json:"acceptLate,omitempty"`
}

// Order returns nil unless the function is ordered. s may be nil.
func (s *EventTimeSpec) Order() *OrderSpec {
	if s == nil {
		return nil
	}
	return s.Ordered
}

// checkOrdered checks the ordered functions, and that their input has a watermark.
func (j *Job) checkOrdered(f *findings, specs map[TypeName]*FunctionSpec) {
	watermarked := slices.ContainsFunc(j.Ingresses, func(in Ingress) bool { return in.Watermark.Strategy != WatermarkNone })
	for i := range j.Modules {
		path := fmt.Sprintf("modules[%d]", i)
		for _, spec := range j.Modules[i].Description.Functions {
			if spec.EventTime.Order() == nil {
				continue
			}
			checkOrderSpec(f, path, &spec)
			if !watermarked {
				f.add(path, "add an ingress that has a watermark", "function %s is ordered, but no ingress has a watermark, so its messages would wait forever", spec.Type)
			}
		}
	}
	isOrdered := func(t TypeName) bool { return specs[t] != nil && specs[t].EventTime.Order() != nil }
	for i := range j.Ingresses {
		in := &j.Ingresses[i]
		for _, topic := range in.Topics {
			if at := slices.IndexFunc(topic.Targets, isOrdered); at >= 0 && in.Watermark.Strategy == WatermarkNone {
				f.add(fmt.Sprintf("ingresses[%d].watermark.strategy", i), "remove strategy: none, and set idleTimeout if the topic can be quiet",
					"ingress %s has no watermark, so its records cannot be ordered for %s", in.ID, topic.Targets[at])
			}
		}
	}
	for i, s := range j.Schedules {
		if isOrdered(s.Target) {
			f.add(fmt.Sprintf("schedules[%d].target", i), "set an event-time timer in the function instead",
				"schedule %s has no watermark, so its messages cannot be ordered for %s", s.ID, s.Target)
		}
	}
}

func checkOrderSpec(f *findings, path string, spec *FunctionSpec) {
	if slices.ContainsFunc(spec.States, func(s StateSpec) bool { return s.Windows != nil }) {
		f.add(path, "send to the window from an ordered function", "%s is a window, which cannot be ordered", spec.Type)
	}
	receivers, priority := spec.handlersExcept("read"), spec.EventTime.Ordered.Priority
	if len(priority) > len(receivers)+1 {
		f.add(path, "list each handler once", "the priority of %s lists more handlers than the function has", spec.Type)
		return
	}
	for i, handler := range priority {
		switch {
		case handler == "" && spec.NamedOnly, handler != "" && !slices.Contains(receivers, handler):
			f.add(path, didYouMean(handler, receivers), "the priority of %s lists %.255q, but it has no such handler that accepts messages", spec.Type, handler)
		case slices.Contains(priority[:i], handler):
			f.add(path, "list each handler once", "the priority of %s lists %q twice", spec.Type, handler)
		}
	}
}
