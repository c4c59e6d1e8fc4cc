package executor

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/sdk/abi"
)

// invocation is a batch with everything that lives from prepare to apply.
type invocation struct {
	guest.Call
	renewals renewals
	run      [batch.MaxMessages]abi.Single // scratch for applyRun
}

// callBatch runs a module's batch as it is, and then the messages that must run again.
func (x *Executor) callBatch(i int) error {
	b := &x.batches[i]
	x.Heat.Add(b.Messages[:b.Len], x.Scope.Now)
	if x.Scope.Watermarks != nil {
		countLate(x.Scope, &b.Batch)
	}
	var err error
	switch {
	case b.Isolated:
		x.leaveAll(b)
	case x.Meter.WantsSplit(&b.Batch):
		err = x.callPerFunction(i, b)
	default:
		err = x.call(i, b)
	}
	if err != nil {
		return err
	}
	return x.runLeftovers(i)
}

// call prepares, invokes and applies one batch. Messages that must run again go to leftovers.
func (x *Executor) call(module int, b *invocation) error {
	if x.Capture.Wants(&b.Batch, x.Scope.Steady) {
		if b.Len > 1 { // a guest returns only the final state of each group
			x.leaveAll(b)
			return nil
		}
		return x.Capture.Run(x.Scope, x.State, &b.Messages[0], 0, func() error { return x.call(module, b) })
	}
	if err := x.readStates(b); err != nil {
		return err
	}
	if b.StateBytes > partBytes && b.NumGroups > 1 || x.Scope.Plan.HasOperatorLists && x.sharesLists(b) {
		return x.callParts(module, b)
	}
	b.renewals.list = b.renewals.list[:0]
	if x.Scope.Plan.Renews {
		b.findRenewals(x.Scope.Plan, x.Scope.Now)
	}
	if refused := x.guest.Encode(&b.Call); refused != nil {
		x.effects.Fuel = 0
		return x.refuse(b, refused)
	}
	if x.Tracer != nil {
		x.Tracer.Begin(&b.Batch)
		defer x.Tracer.End()
	}
	if err := x.guest.Invoke(module, &b.Call, nil); err != nil {
		return err
	}
	return x.apply(b)
}

// leaveAll sets all messages of a batch aside, to run one by one.
func (x *Executor) leaveAll(b *invocation) {
	for i := range b.NumGroups {
		x.leave(b, b.Groups[i].First)
	}
}

// leave sets a message and the rest of its group aside, to run one by one.
func (x *Executor) leave(b *invocation, first int16) {
	for i := first; i >= 0; i = b.Next[i] {
		x.Tracer.Failed(&b.Messages[i], "another message in the batch failed; retrying this one separately")
		x.leftovers = append(x.leftovers, b.Messages[i])
	}
}

// runLeftovers runs the leftovers one by one, so that only the message at fault fails.
func (x *Executor) runLeftovers(module int) error {
	b := &x.batches[module]
	for i := 0; i < len(x.leftovers); i++ {
		m := x.leftovers[i]
		if x.Queue.ParkIfBlocked(&m) {
			uncountLate(x.Scope, &m)
			continue
		}
		b.Reset()
		b.Add(&m, functions.Hash(m.Key))
		if err := x.call(module, b); err != nil {
			return err
		}
	}
	clear(x.leftovers)
	x.leftovers = x.leftovers[:0]
	return nil
}

// refuse abandons a batch. A single message fails; several run again one by one.
func (x *Executor) refuse(b *invocation, cause error) error {
	if b.Len == 1 {
		return x.fail(&b.Messages[0], cause, false)
	}
	x.leaveAll(b)
	return nil
}

// fail retries or dead-letters a message.
func (x *Executor) fail(m *functions.Message, cause error, terminal bool) error {
	if x.Scope.Plan.HasWindows {
		if handled, err := x.Windows().Failed(m, cause, terminal); handled || err != nil {
			return err
		}
	}
	return x.effects.Fail(m, cause.Error(), terminal)
}
