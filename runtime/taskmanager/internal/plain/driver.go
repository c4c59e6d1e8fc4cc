// Package plain runs ordinary WASM functions; see Driver.
package plain

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// Driver runs the handlers of keyed functions, on the task's goroutine.
//
// It reads the states of a batch, calls the guest once, and applies the result address by address.
// If a failure cannot be attributed to one message, the affected messages run again one by one.
type Driver struct {
	effects.Task
	effects *effects.Applier
	guest   *guest.Runner
	adapter Adapter // optional

	part      *Invocation         // scratch for callParts
	single    *Invocation         // scratch for callPerFunction
	leftovers []functions.Message // messages to run again one by one
}

// Adapter lets another driver change what the states of its handlers stand for.
type Adapter interface {
	// Read reads the states of a batch into entries, which locate them.
	Read(b *batch.Batch, entries []statestore.Entry) error
	// Stage may change a staged group, whose writes start at index first, and done of whose messages
	// succeeded. It reports whether it has discarded the changes of state. An error fails the group.
	Stage(b *batch.Batch, group, done, first int) (discarded bool, err error)
	// Failed may change a message before its retry or dead letter, or handle the failure instead.
	Failed(m *functions.Message, cause error, terminal bool) (handled bool, err error)
}

// New returns a Driver. adapter may be nil.
func New(a *effects.Applier, r *guest.Runner, adapter Adapter) *Driver {
	return &Driver{Task: a.Task, effects: a, guest: r, adapter: adapter}
}

// Invocation is a batch with everything that its call needs. The zero value is an empty batch.
type Invocation struct {
	guest.Call
	renewals renewals
	run      [batch.MaxMessages]abi.Single // scratch for applyRun
}

// Run runs a module's batch, and then the messages that must run again. It overwrites b.
func (d *Driver) Run(module int, b *Invocation) error {
	d.Heat.Add(b.Messages[:b.Len], d.Scope.Now)
	if d.Scope.Watermarks != nil {
		countLate(d.Scope, &b.Batch)
	}
	if d.Scope.Plan.HasHistory && b.Len > 1 {
		d.leaveRecorded(b)
	}
	var err error
	switch {
	case b.Len == 0:
	case b.Isolated, d.Tracer.WantsSplit(&b.Batch):
		d.leaveAll(b)
	case d.Meter.WantsSplit(&b.Batch):
		err = d.callPerFunction(module, b)
	default:
		err = d.call(module, b)
	}
	if err != nil {
		return err
	}
	return d.runLeftovers(module, b)
}

// RunOne runs a single message, without counting it as input. It overwrites b.
func (d *Driver) RunOne(module int, b *Invocation, m *functions.Message) error {
	b.Reset()
	b.Add(m, functions.Hash(m.Key))
	return d.call(module, b)
}

// call makes one guest call and applies it. Messages that must run again go to leftovers.
func (d *Driver) call(module int, b *Invocation) error {
	watched := d.Capture.Wants(&b.Batch, d.Scope.Steady)
	if b.Len == 1 {
		if history := d.effects.HistoryFor(&b.Messages[0]); watched || history != nil {
			return d.effects.Record(&b.Messages[0], 0, watched, history, func() error { return d.call(module, b) })
		}
	} else if watched { // a guest returns only the final state of each group
		d.leaveAll(b)
		return nil
	}
	if err := d.readStates(b); err != nil {
		return d.handleUnread(module, b, err)
	}
	if b.StateBytes > partBytes && b.NumGroups > 1 || d.Scope.Plan.HasOperatorLists && d.sharesLists(b) {
		return d.callParts(module, b, b.NumGroups)
	}
	b.renewals.list = b.renewals.list[:0]
	if d.Scope.Plan.Renews {
		b.findRenewals(d.Scope)
	}
	if refused := d.guest.Encode(&b.Call); refused != nil {
		d.effects.Fuel = 0
		return d.refuse(b, refused)
	}
	if d.Tracer != nil {
		d.Tracer.Begin(&b.Batch)
		defer d.Tracer.End()
	}
	if err := d.guest.Invoke(module, &b.Call, nil); err != nil {
		return err
	}
	return d.apply(b)
}

// leaveAll sets all messages of a batch aside, to run one by one.
func (d *Driver) leaveAll(b *Invocation) {
	for i := range b.NumGroups {
		d.leave(b, b.Groups[i].First)
	}
}

// leaveRecorded moves the messages of functions with history from a batch to the leftovers. The
// others still share a call.
func (d *Driver) leaveRecorded(b *Invocation) {
	recorded := func(g batch.Group) bool { return d.Scope.Plan.Functions[g.Target].History != nil }
	if !slices.ContainsFunc(b.Groups[:b.NumGroups], recorded) {
		return
	}
	var hashes [batch.MaxMessages]uint64
	for _, g := range b.Groups[:b.NumGroups] {
		for at := g.First; at >= 0; at = b.Next[at] {
			hashes[at] = g.Hash
			if recorded(g) {
				d.leftovers = append(d.leftovers, b.Messages[at])
			}
		}
	}
	n, isolated := b.Len, b.Isolated
	b.Reset()
	b.Isolated = isolated
	for i := range n {
		if m := &b.Messages[i]; d.Scope.Plan.Functions[m.Target].History == nil {
			b.Add(m, hashes[i])
		}
	}
}

// leave sets a message and the rest of its group aside, to run one by one.
func (d *Driver) leave(b *Invocation, first int16) {
	for i := first; i >= 0; i = b.Next[i] {
		d.Tracer.Failed(&b.Messages[i], "another message in the batch failed; retrying this one separately")
		d.leftovers = append(d.leftovers, b.Messages[i])
	}
}

// runLeftovers runs the leftovers one by one, so that only the message at fault fails.
func (d *Driver) runLeftovers(module int, b *Invocation) error {
	for i := 0; i < len(d.leftovers); i++ {
		m := d.leftovers[i]
		if d.Queue.ParkIfBlocked(&m) {
			uncountLate(d.Scope, &m)
			continue
		}
		d.Gauge.Update()
		if err := d.RunOne(module, b, &m); err != nil {
			return err
		}
	}
	clear(d.leftovers)
	d.leftovers = d.leftovers[:0]
	return nil
}

// refuse abandons a batch. A single message fails; several run again one by one.
func (d *Driver) refuse(b *Invocation, cause error) error {
	if b.Len == 1 {
		return d.Fail(&b.Messages[0], cause, false)
	}
	d.leaveAll(b)
	return nil
}

// Fail retries or dead-letters a message.
func (d *Driver) Fail(m *functions.Message, cause error, terminal bool) error {
	if d.adapter != nil {
		if handled, err := d.adapter.Failed(m, cause, terminal); handled || err != nil {
			return err
		}
	}
	if guest.IsShortage(cause) {
		d.postpone(m, cause)
		return nil
	}
	if d.Gauge.Overdrawn() && effects.IsInput(m) && d.effects.LastAttempt(m, terminal) { // no room for a dead letter
		d.Account.Waive(1, d.effects.Fuel)
		d.Postpone(m)
		return nil
	}
	return d.effects.Fail(m, cause.Error(), terminal)
}
