package weirtest

import (
	"slices"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// Route lists the steps and targets of a topic, as module.yaml does.
type Route struct{ Steps, Targets []string }

// Output is a value that the last step has passed on.
type Output struct {
	Key       string
	EventTime time.Time
	Value
}

// chain collects the results of one record's steps.
type chain struct {
	outputs   []Output
	watermark int64
	forbidden bool // a step had an effect that only functions may have
}

// take keeps an op and returns true, unless the op works as it does in a function.
func (c *chain) take(m *message, op *abi.Op) bool {
	switch {
	case op.Kind == abi.Send && len(op.Target) == 0:
		c.outputs = append(c.outputs, Output{string(op.Key), time.UnixMilli(m.abi.Time), Value{op.Value}})
	case op.Kind == abi.Punctuate:
		c.watermark = max(c.watermark, op.Delay)
	case op.Kind == abi.Send, op.Kind == abi.Egress, op.Kind == abi.Stamp:
		return false
	default:
		c.forbidden = true
	}
	return true
}

// RunSteps passes a record through the steps of a route, delivers their outputs to its targets by
// key, and returns those outputs. A watermark that a step emits takes effect afterwards. If a step
// fails, the record has no effects and the error is a [*Failure].
func (h *Harness) RunSteps(route Route, key string, value any, headers ...Header) ([]Output, error) {
	h.t.Helper()
	outputs, failure := h.runSteps(route, key, value, appendHeaders(nil, headers))
	if failure != nil {
		return nil, failure
	}
	return outputs, nil
}

func (h *Harness) runSteps(route Route, key string, value any, recordExt []byte) ([]Output, *Failure) {
	h.t.Helper()
	c := &chain{watermark: abi.NoWatermark, outputs: []Output{{key, time.UnixMilli(h.eventTime()), Value{h.encode(value)}}}}
	to := func(name string, step bool, o Output) *message {
		name, ext := h.route(name, abi.KindIngress, slices.Clip(recordExt))
		if i := h.index(name); i < 0 || h.functions[i].Step != step {
			h.t.Fatalf("weirtest: %q is not registered, or is in the wrong list of the route", name)
		}
		return &message{function: name, key: o.Key, abi: abi.Message{Kind: abi.KindIngress, Time: o.EventTime.UnixMilli(), Value: o.Bytes, Ext: ext}}
	}
	records, sent, failures := len(h.records), len(h.sent), len(h.failures)
	h.chain = c
	for _, step := range route.Steps {
		inputs := c.outputs
		c.outputs = nil
		for _, in := range inputs {
			if h.invoke(to(step, true, in)); c.forbidden {
				h.t.Fatalf("weirtest: step %s cannot reply, set timers or call services", step)
			}
			if len(h.failures) > failures {
				h.chain, h.queue, h.records, h.sent = nil, nil, h.records[:records], h.sent[:sent]
				return nil, &h.failures[failures]
			}
		}
	}
	h.chain = nil
	for _, o := range c.outputs {
		for _, target := range route.Targets {
			h.queue = append(h.queue, *to(target, false, o))
		}
	}
	if n := h.deliver(0); n == maxDeliveries {
		h.t.Fatalf("weirtest: %d invocations after one record: check for an endless loop of messages", n)
	}
	h.AdvanceWatermark(time.UnixMilli(c.watermark))
	return c.outputs, nil
}
