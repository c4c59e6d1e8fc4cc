package plain

import (
	"errors"
	"slices"

	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
)

// apply validates the response to a batch and carries out its effects.
func (d *Driver) apply(b *Invocation) error {
	d.effects.Fuel = b.Fuel / int64(b.Len)
	d.Tracer.SetFuel(d.effects.Fuel)
	d.Scope.Load.Called(&b.Batch, b.Fuel)
	if b.Trap != nil {
		return d.refuse(b, b.Trap)
	}
	if d.Scope.Plan.HasCollections {
		if d.effects.Maps.Full() && b.Len > 1 {
			d.leaveAll(b)
			return nil
		}
		d.effects.Maps.Resolve()
	}
	d.effects.Begin()
	if err := d.applyAll(b); err != nil {
		return err
	}
	if d.effects.Maps.Err() != nil {
		return d.effects.Maps.Err()
	}
	if d.effects.Maps.HasMoves() {
		d.effects.ContinueMigrations(&b.Batch)
	}
	return d.effects.Commit()
}

// applyAll applies the effects of all groups, in order.
func (d *Driver) applyAll(b *Invocation) error {
	quick := !d.effects.Maps.NeedsCommit() && len(b.renewals.list) == 0 && !d.Tracer.Active() && b.StateBytes <= partBytes && d.Output.DryRun == nil && d.adapter == nil && !d.Scope.Backdates()
	end := 0 // end of the current range of groups that may take the fast path
	for i := 0; i < b.NumGroups; {
		if i >= end && quick && d.Capture.Current == nil {
			end = i + b.runCandidates(b.Groups[i:b.NumGroups])
		}
		if d.Gauge.Full() {
			end, quick = 0, false
		}
		before := len(d.effects.Writes)
		n, err := d.applyRun(b, i, max(i, end))
		if d.Gauge.Near() {
			d.Gauge.Spend(effects.SizeOf(d.effects.Writes[before:]))
		}
		if n == 0 {
			b.Result.Next()
			n, err = 1, d.applyGroup(b, i)
		}
		if err != nil {
			return err
		}
		i += n
	}
	return nil
}

// applyGroup applies one group's effects. If any is invalid, none is applied and the group's
// messages run again one by one.
func (d *Driver) applyGroup(b *Invocation, i int) error {
	g := &b.Groups[i]
	if d.Scope.Plan.HasWorkflows && d.hasReadOnlyCall(b, g) {
		return d.applyReadOnlyCall(b, g)
	}
	before := len(d.effects.Writes)
	bad, err := d.stage(b, g)
	if err == nil && (d.Queue.HasTimers() && d.effects.CancelsWithin(&b.Batch, g) || d.Scope.Backdates() && d.mixesWriteTimes(b, g)) {
		d.effects.Writes = d.effects.Writes[:before]
		d.putOff(b, g)
		return nil
	}
	if err == nil {
		if status := d.effects.Overturned(&b.Batch, g, b.Result.Done()); status != 0 {
			d.effects.Writes = d.effects.Writes[:before]
			return d.keepRefused(b, g, status)
		}
	}
	if err == nil && d.effects.Maps.NeedsStage() {
		bad, err = g.First, d.effects.Maps.Stage(i, b.Result.Done())
	}
	if err == nil && d.Gauge.Near() {
		if fits, err := d.effects.TakeRoom(&b.Batch, i, before); !fits {
			d.effects.Writes = d.effects.Writes[:before]
			d.putOff(b, g)
			return err
		}
	}
	discarded := false
	if err == nil && d.adapter != nil {
		bad = g.First
		discarded, err = d.adapter.Stage(&b.Batch, i, b.Result.Done(), before)
	}
	if err != nil {
		d.effects.Writes = d.effects.Writes[:before]
		if g.Count == 1 {
			return d.Fail(&b.Messages[bad], err, false)
		}
		d.leave(b, g.First)
		return nil
	}
	if d.effects.Maps.NeedsCommit() && !discarded {
		d.effects.Maps.Commit(d.Broadcast, &b.Batch, i, b.Result.Done())
	}
	if len(b.renewals.list) > 0 && !discarded {
		d.renew(b, i, before)
	}
	if err := d.effects.ApplyGroup(&b.Batch, g, b.Result.Done()); err != nil {
		return err
	}
	code, text, failed := b.Result.Failure()
	if !failed {
		return nil
	}
	at := b.Nth(g, b.Result.Done())
	d.leave(b, b.Next[at])
	m, terminal := &b.Messages[at], abi.TerminalStatus(code) != 0
	if terminal {
		if answered, err := d.effects.Reject(m, code, string(text)); answered || err != nil {
			return err
		}
	}
	return d.Fail(m, errors.New(string(text)), terminal)
}

// mixesWriteTimes reports whether the messages of a group may set TTLs that count from different times.
func (d *Driver) mixesWriteTimes(b *Invocation, g *batch.Group) bool {
	function := &d.Scope.Plan.Functions[g.Target]
	if function.Lifetimes == nil && !slices.ContainsFunc(function.Maps, func(c plan.Collection) bool { return c.Millis != 0 }) {
		return false
	}
	for at := b.Next[g.First]; at >= 0; at = b.Next[at] {
		if !d.Scope.SharesWriteTime(b.First(g), &b.Messages[at]) {
			return true
		}
	}
	return false
}

// putOff handles a group whose effects were discarded although it did not fail. Its messages run again
// one by one, and a single one waits for room.
func (d *Driver) putOff(b *Invocation, g *batch.Group) {
	n, all := int64(g.Count), int64(b.Len)
	d.Account.Waive(n, (b.Fuel*n+all-1)/all)
	if b.Len > 1 {
		d.leave(b, g.First)
		return
	}
	uncountLate(d.Scope, b.First(g))
	d.Postpone(b.First(g))
}

// keepRefused handles a group whose effects were discarded; see effects.Applier.Overturned.
func (d *Driver) keepRefused(b *Invocation, g *batch.Group, status int) error {
	if g.Count == 1 {
		return d.effects.KeepRefused(b.First(g), status)
	}
	d.leave(b, g.First)
	return nil
}
