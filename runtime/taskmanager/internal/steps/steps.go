// Package steps runs the stateless steps between an ingress and its functions; see Chain.
package steps

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/load"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/sdk/abi"
)

// maxChainBytes limits the results of all steps for one record, since each step can multiply them.
const maxChainBytes = 64 << 20

// maxOutputBytes limits one output, so that it fits a message with its key and headers.
const maxOutputBytes = functions.MaxMessageBytes / 2

// Element is a record on its way through a chain of steps.
type Element struct {
	Key, Value []byte
	Time       int64
	Input      int // index of the input that it derives from
}

// Timestamps receives the event times that leave a chain. now is the wall clock.
type Timestamps interface {
	Observe(timestamp, now int64)
	Punctuate(watermark, now int64)
}

// Chain runs records through the steps of a route, one step at a time. Nothing takes effect before
// the last step has run, so a record that fails anywhere has no effects and can be redriven whole.
type Chain struct {
	// These fields are the results of Run. They are valid until it is called again.
	Outputs  []Element
	Failures [batch.MaxMessages]string // the cause by input, or ""
	Passed   [batch.MaxMessages]bool   // the input led to an output, a message or an egress record

	effects *effects.Applier
	guest   *guest.Runner
	call    guest.Call
	scope   *scope.Scope

	route   *plan.Route
	inputs  []functions.Message
	pending []Element // the input of the running step
	ops     []effect
	results scratch.Arena // backs the elements and effects
}

// effect is an op other than an output.
type effect struct {
	abi.Op
	id    int // among the staged ops
	step  uint16
	cause Element
}

// New returns a Chain.
func New(a *effects.Applier, r *guest.Runner) *Chain {
	return &Chain{effects: a, guest: r, scope: a.Scope}
}

// Run runs at most batch.MaxMessages inputs and applies their sends and egress records. It returns
// false, without any effect, if the inputs need too much memory and must run one by one. times may
// be nil.
func (c *Chain) Run(route *plan.Route, inputs []functions.Message, times Timestamps) (ok bool, err error) {
	c.route, c.inputs = route, inputs
	c.Outputs, c.ops, c.results = c.Outputs[:0], c.ops[:0], c.results[:0]
	c.effects.Begin()
	clear(c.Failures[:])
	for i := range inputs {
		e := scratch.Extend(&c.Outputs)
		e.Key, e.Value, e.Time, e.Input = inputs[i].Key, inputs[i].Value, inputs[i].Time, i
	}
	for at, step := range route.Steps {
		c.pending, c.Outputs = c.Outputs, c.pending[:0]
		if at > 0 {
			c.scope.Load.Sent(load.Function(route.Steps[at-1]), load.Function(step), len(c.pending))
		}
		for rest := c.pending; len(rest) > 0 && len(c.results) <= maxChainBytes; {
			n, err := c.invoke(at, rest)
			if err != nil {
				return false, err
			}
			rest = rest[n:]
		}
		if len(c.results) > maxChainBytes {
			if len(inputs) > 1 {
				return false, nil
			}
			c.fail(step, 0, fmt.Sprintf("the record has grown to more than %d bytes of output", maxChainBytes))
		}
		c.Outputs = slices.DeleteFunc(c.Outputs, func(e Element) bool { return c.Failures[e.Input] != "" })
	}
	c.markPassed()
	return true, c.apply(times)
}

func (c *Chain) markPassed() {
	clear(c.Passed[:])
	for i := range c.Outputs {
		c.Passed[c.Outputs[i].Input] = true
	}
	for i := range c.ops {
		if op := &c.ops[i]; op.Kind == abi.Send || op.Kind == abi.Egress {
			c.Passed[op.cause.Input] = true
		}
	}
}

// invoke runs the step at a position on one batch of the leading elements, and returns their number.
func (c *Chain) invoke(at int, elements []Element) (n int, err error) {
	b, step := &c.call, c.route.Steps[at]
	for b.Reset(); n < len(elements) && !b.Full(); n++ {
		e, m := &elements[n], &b.Messages[n]
		m.Target, m.Sender, m.Kind, m.Time = step, functions.NoSender, functions.KindIngress, e.Time
		if m.Key, m.Value, m.Ext = e.Key, e.Value, c.inputs[e.Input].Ext; at > 0 {
			m.Ext = InheritedExt(m.Ext)
		}
		b.LinkAlone()
	}
	call := c.guest.Try // during a shortage of memory, single elements may still fit
	if n == 1 {
		call = c.guest.Run
	}
	switch err := call(c.scope.Plan.Functions[step].Module, b, &c.results); {
	case err != nil:
		return 0, err
	case b.Trap == nil:
		for i := 0; b.Result.Next(); i++ {
			if err := c.collect(&b.Result, at, &elements[i]); err != nil {
				c.fail(step, elements[i].Input, err.Error())
			}
		}
	case n == 1:
		c.fail(step, elements[0].Input, b.Trap.Error())
	default: // find the element at fault
		for i := 0; i < n && len(c.results) <= maxChainBytes; i++ {
			if c.Failures[elements[i].Input] != "" {
				continue
			}
			if _, err := c.invoke(at, elements[i:i+1]); err != nil {
				return 0, err
			}
		}
	}
	return n, nil
}

// collect validates and keeps the ops that a step returned for an element.
func (c *Chain) collect(r *abi.Result, at int, e *Element) error {
	step := c.route.Steps[at]
	if _, text, failed := r.Failure(); failed {
		return errors.New(string(text))
	}
	for r.Ops() > 0 {
		op := scratch.Extend(&c.ops)
		op.step, op.cause = step, *e
		r.NextOp(&op.Op)
		switch {
		case op.Kind == abi.Send && len(op.Target) == 0:
			c.ops = c.ops[:len(c.ops)-1]
			if err := c.checkOutput(at, &op.Op); err != nil {
				return err
			}
			c.Outputs = append(c.Outputs, Element{Key: op.Key, Value: op.Value, Time: e.Time, Input: e.Input})
			continue
		case op.Kind == abi.Stamp:
			e.Time = op.Delay
		case op.Kind != abi.Send && op.Kind != abi.Egress && op.Kind != abi.Punctuate:
			return errors.New("a step cannot reply, set timers or call services; do that in a function")
		}
		op.id = len(c.effects.Staged())
		if err := c.effects.Stage(&c.scope.Plan.Functions[step], &op.Op, nil); err != nil {
			return err
		}
	}
	return nil
}

func (c *Chain) checkOutput(at int, op *abi.Op) error {
	switch last := at == len(c.route.Steps)-1; {
	case len(op.Key) > keyed.MaxKeyBytes:
		return fmt.Errorf("output key has %d bytes; the limit is %d", len(op.Key), keyed.MaxKeyBytes)
	case len(op.Value) > maxOutputBytes:
		return fmt.Errorf("output has %d bytes; the limit is %d", len(op.Value), maxOutputBytes)
	case last && len(c.route.Targets) == 0:
		return errors.New("the last step has output, but the ingress has no targets; add them to module.yaml")
	case last && len(op.Key) == 0 && c.route.ByKey():
		return errors.New("output has no key; set one, or choose another distribution in module.yaml")
	}
	return nil
}

func (c *Chain) fail(step uint16, input int, cause string) {
	if c.Failures[input] == "" {
		c.Failures[input] = fmt.Sprintf("step %s: %s", c.scope.Plan.Functions[step].Name, cause)
		c.scope.Stats.Failures.Add(1)
		c.effects.Meter.Failed(step)
	}
}

// apply carries out the effects of the inputs that succeeded. times sees one timestamp per input,
// the latest of its messages, so that the outputs of one wrong record do not confirm each other.
// An input without messages counts only if a step or the topic has assigned its event time, because
// its Kafka timestamp may be far ahead of the times that a later step would have assigned.
func (c *Chain) apply(times Timestamps) error {
	now := c.scope.Now
	var latest [batch.MaxMessages]int64   // plus 1; 0 if the input caused no message
	var assigned [batch.MaxMessages]int64 // likewise, for the last time that a step set
	m := &c.call.Messages[0]
	for i := range c.ops {
		op := &c.ops[i]
		input := op.cause.Input
		if c.Failures[input] != "" {
			continue
		}
		m.Target, m.Key, m.Time, m.Ext = op.step, op.cause.Key, op.cause.Time, nil
		if c.scope.Loading {
			m.Ext = loading.Inherit(nil, c.inputs[input].Ext)
		}
		if c.scope.Backdates() {
			m.Ext = c.scope.FirstRun(&c.inputs[input]).Append(m.Ext)
		}
		if c.scope.Secret != nil {
			m.Ext = identity.Of(&c.inputs[input]).Append(identity.Inherit(m.Ext, c.inputs[input].Ext))
			m.Ext = identity.TrailIn(c.inputs[input].Ext).Append(m.Ext)
		}
		if err := c.effects.Apply(m, &c.effects.Staged()[op.id], m.Time); err != nil {
			return err
		}
		switch {
		case op.Kind == abi.Send:
			latest[input] = max(latest[input], op.cause.Time+1)
		case op.Kind == abi.Stamp:
			assigned[input] = op.Delay + 1
		case op.Kind == abi.Punctuate && times != nil:
			times.Punctuate(op.Delay, now)
		}
	}
	if times == nil {
		return nil
	}
	for i := range c.Outputs {
		e := &c.Outputs[i]
		latest[e.Input] = max(latest[e.Input], e.Time+1)
	}
	for i := range c.inputs {
		if t := cmp.Or(latest[i], assigned[i]); t > 0 {
			times.Observe(t-1, now)
		} else if c.route.AssignsTime && c.Failures[i] == "" {
			times.Observe(c.inputs[i].Time, now)
		}
	}
	return nil
}

// InheritedExt returns the extensions that outputs inherit from an input of a Chain. The value type
// and the tombstone mark, which must come first, describe only the original value.
func InheritedExt(ext []byte) []byte {
	for len(ext) > 0 && (ext[0] == abi.TagType || ext[0] == abi.TagTombstone) {
		_, _, ext, _ = abi.NextExt(ext)
	}
	return ext
}
