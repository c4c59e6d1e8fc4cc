package executor

import (
	"errors"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// apply validates the response to a batch and carries out its effects.
func (x *Executor) apply(b *invocation) error {
	x.effects.Fuel = b.Fuel / int64(b.Len)
	x.Tracer.SetFuel(x.effects.Fuel)
	x.Scope.Load.Called(&b.Batch, b.Fuel)
	if b.Trap != nil {
		return x.refuse(b, b.Trap)
	}
	if x.Scope.Plan.HasCollections {
		if x.effects.Maps.Full() && b.Len > 1 {
			x.leaveAll(b)
			return nil
		}
		x.effects.Maps.Resolve()
	}
	x.effects.Begin()
	if err := x.applyAll(b); err != nil {
		return err
	}
	if x.effects.Maps.Err() != nil {
		return x.effects.Maps.Err()
	}
	return x.effects.Commit()
}

// applyAll applies the effects of all groups, in order.
func (x *Executor) applyAll(b *invocation) error {
	quick := !x.effects.Maps.NeedsCommit() && len(b.renewals.list) == 0 && !x.Tracer.Active() && b.StateBytes <= partBytes && x.Output.DryRun == nil && !x.Scope.Plan.HasWindows
	end := 0 // end of the current range of groups that may take the fast path
	for i := 0; i < b.NumGroups; {
		if i >= end && quick && x.Capture.Current == nil {
			end = i + b.runCandidates(b.Groups[i:b.NumGroups])
		}
		n, err := x.applyRun(b, i, max(i, end))
		if n == 0 {
			b.Result.Next()
			n, err = 1, x.applyGroup(b, i)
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
func (x *Executor) applyGroup(b *invocation, i int) error {
	g := &b.Groups[i]
	if x.Scope.Plan.HasWorkflows && x.hasReadOnlyCall(b, g) {
		return x.applyReadOnlyCall(b, g)
	}
	before := len(x.effects.Writes)
	bad, err := x.stage(b, g)
	if err == nil && x.effects.Maps.NeedsStage() {
		bad, err = g.First, x.effects.Maps.Stage(i, b.Result.Done())
	}
	discarded := false
	if err == nil && x.Scope.Plan.HasWindows {
		bad = g.First
		discarded, err = x.windows.Stage(&b.Batch, i, b.Result.Done(), before)
	}
	if err != nil {
		x.effects.Writes = x.effects.Writes[:before]
		if g.Count == 1 {
			return x.fail(&b.Messages[bad], err, false)
		}
		x.leave(b, g.First)
		return nil
	}
	if x.effects.Maps.NeedsCommit() && !discarded {
		x.effects.Maps.Commit(x.Broadcast, i, b.Result.Done())
	}
	if len(b.renewals.list) > 0 && !discarded {
		x.renew(b, i, before)
	}
	if err := x.effects.ApplyGroup(&b.Batch, g, b.Result.Done()); err != nil {
		return err
	}
	code, text, failed := b.Result.Failure()
	if !failed {
		return nil
	}
	at := b.Nth(g, b.Result.Done())
	x.leave(b, b.Next[at])
	m, terminal := &b.Messages[at], abi.TerminalStatus(code) != 0
	if terminal {
		if answered, err := x.effects.Reject(m, code, string(text)); answered || err != nil {
			return err
		}
	}
	return x.fail(m, errors.New(string(text)), terminal)
}

// stage validates a group's results and stages them. On an error, bad is
// the message at fault.
func (x *Executor) stage(b *invocation, g *batch.Group) (bad int16, err error) {
	r, function, written := &b.Result, &x.Scope.Plan.Functions[g.Target], 0
	var write abi.StateWrite
	for r.NextState(&write) {
		if write.Index >= function.Inline {
			return g.First, fmt.Errorf("guest wrote state %d of a function that declares %d", write.Index, function.Inline)
		}
		if len(write.Value) > statestore.MaxValueBytes {
			return g.First, fmt.Errorf("state %d of %d bytes is larger than the limit of %d", write.Index, len(write.Value), statestore.MaxValueBytes)
		}
		written += len(write.Value)
		e := scratch.Extend(&x.effects.Writes)
		e.Group, e.State, e.Hash, e.Key = functions.GroupOf(g.Hash, x.Scope.Groups), function.States[write.Index], g.Hash, b.Messages[g.First].Key
		e.Value, e.Present, e.Expires = write.Value, !write.Delete, function.Lifetimes.Expiry(write.Index, x.Scope.Now)
	}
	if b.StateBytes+written > maxStateBytes {
		if err := x.checkStates(b, g); err != nil {
			return g.First, err
		}
	}
	n, err := x.effects.StageResult(function, r)
	return b.Nth(g, n), err
}

// checkStates prevents an address's states from growing too large for any call.
func (x *Executor) checkStates(b *invocation, g *batch.Group) error {
	entries := b.States
	for i := 0; &b.Groups[i] != g; i++ {
		entries = entries[len(x.Scope.Plan.Functions[b.Groups[i].Target].Reads):]
	}
	before := valueBytes(entries[:x.Scope.Plan.Functions[g.Target].Inline])
	after := before
	var write abi.StateWrite
	r := b.Result
	for r.Rewind(); r.NextState(&write); {
		after += len(write.Value) - len(entries[write.Index].Value)
	}
	if after <= maxStateBytes || after <= before {
		return nil
	}
	return fmt.Errorf("the states of this key would total %d bytes; the limit is %d, not counting maps and lists", after, maxStateBytes)
}
