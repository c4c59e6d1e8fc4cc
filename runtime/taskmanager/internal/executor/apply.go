package executor

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/windows"
)

// manyEffects is the capacity above which the effects buffer is freed. A guest can return about
// 700,000.
const manyEffects = 16 * batch.MaxMessages

// apply validates the response to a batch and carries out its effects.
func (x *Executor) apply(module int, b *invocation, res response) error {
	x.applier.fuel = res.fuel / int64(b.Len)
	x.tracer.SetFuel(x.applier.fuel)
	x.scope.Load.Called(&b.Batch, res.fuel)
	if x.meter != nil {
		x.meter.Called(module, &b.Batch, res.fuel)
	}
	if x.maps.Err() != nil {
		return x.maps.Err()
	}
	if res.err == nil {
		res.err = b.result.Open(res.output, b.NumGroups, b.encoder.Counts())
	}
	if res.err != nil {
		if err := x.runner.replace(module); err != nil {
			return fmt.Errorf("replace an instance that failed (%w): %w", res.err, err)
		}
		return x.refuse(b, res.err.Error())
	}
	if x.scope.Plan.HasCollections {
		if x.maps.Full() && b.Len > 1 {
			x.leaveAll(b)
			return nil
		}
		x.maps.Resolve()
	}
	x.applier.writes, x.applier.targets = x.applier.writes[:0], targetCache{}
	x.timers.Recycle()
	if err := x.applyAll(b); err != nil {
		return err
	}
	if cap(x.applier.effects) > manyEffects {
		x.applier.effects = nil
	}
	x.scope.Changed()
	if x.maps.Err() != nil {
		return x.maps.Err()
	}
	return x.applier.write()
}

// applyAll applies the effects of all groups, in order.
func (x *Executor) applyAll(b *invocation) error {
	quick := !x.maps.NeedsCommit() && len(b.renewals.list) == 0 && !x.tracer.Active() && b.states <= partBytes && x.output.DryRun == nil && !x.scope.Plan.HasWindows
	end := 0 // end of the current range of groups that may take the fast path
	for i := 0; i < b.NumGroups; {
		if i >= end && quick && x.applier.captured == nil {
			end = i + b.runCandidates(b.Groups[i:b.NumGroups])
		}
		n, err := x.applyRun(b, i, max(i, end))
		if n == 0 {
			b.result.Next()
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
	if x.scope.Plan.HasWorkflows && hasReadOnlyCall(x, b, g) {
		return applyReadOnlyCall(x, b, g)
	}
	before := len(x.applier.writes)
	bad, err := x.applier.stage(b, g)
	if err == nil && x.maps.NeedsStage() {
		bad, err = g.First, x.maps.Stage(i, b.result.Done())
	}
	discarded := false
	if err == nil && x.scope.Plan.HasWindows {
		bad = g.First
		discarded, err = x.screenGroup(b, i, before)
	}
	if err == nil && x.scope.Plan.HasWindows {
		bad, err = g.First, x.windows.Stage(&b.Batch, i, b.result.Done(), before)
	}
	if err != nil {
		x.applier.writes = x.applier.writes[:before]
		if errors.Is(err, windows.ErrDroppedLate) {
			return x.windows.RefuseRedrive(b.First(g), "dropped-late", err.Error())
		}
		if g.Count == 1 {
			return x.fail(&b.Messages[bad], err.Error())
		}
		x.leave(b, g.First)
		return nil
	}
	if x.maps.NeedsCommit() && !discarded {
		x.maps.Commit(x.broadcast, i, b.result.Done())
	}
	if len(b.renewals.list) > 0 && !discarded {
		x.applier.renew(b, i, before)
	}
	x.applier.linkGroup(b, g)
	answered, err := x.applier.applyOps(b, g)
	if err != nil {
		return err
	}
	at := g.First
	for range b.result.Done() {
		m := &b.Messages[at]
		if answered&(1<<at) == 0 && held.AwaitsReply(m) {
			if err := x.applier.answer(m, router.Answer{Status: http.StatusNoContent, Fuel: x.applier.fuel}); err != nil {
				return err
			}
		}
		at = b.Next[at]
	}
	code, text, failed := b.result.Failure()
	if !failed {
		return nil
	}
	x.leave(b, b.Next[at])
	return x.failWithCode(&b.Messages[at], code, string(text))
}
