package executor

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/sdk/abi"
)

// isReadOnly reports whether m is a request for a read-only handler.
func isReadOnly(m *functions.Message) bool {
	return m.Kind == functions.KindRequest && functions.Ext(m.Ext, functions.TagReadOnly) != nil
}

// RunReadOnly runs a request that RunQueued returned, and returns its response. It applies no
// effects, so a failure is neither retried nor dead-lettered.
func (x *Executor) RunReadOnly(m *functions.Message) (router.Answer, error) {
	function := &x.Scope.Plan.Functions[m.Target]
	if refused := function.Rejects(m); refused != "" {
		return x.effects.FailRead(m, refused), nil
	}
	if function.Workflow != nil {
		return x.workflowDriver().Status(m)
	}
	b := &x.batches[function.Module]
	b.Reset()
	defer b.Reset()
	b.Add(m, functions.Hash(m.Key))
	if err := x.readStates(b); err != nil {
		return router.Answer{}, err
	}
	if refused := x.guest.Encode(&b.Call); refused != nil {
		return x.effects.FailRead(m, refused.Error()), nil
	}
	if err := x.guest.Invoke(function.Module, &b.Call, nil); err != nil {
		return router.Answer{}, err
	}
	if b.Trap != nil {
		return x.effects.FailRead(m, b.Trap.Error()), nil
	}
	b.Result.Next()
	answer, err := x.effects.ReadResponse(&b.Result, function.Migrates())
	if err != nil {
		answer = x.effects.FailRead(m, err.Error())
	}
	answer.Fuel = b.Fuel
	return answer, nil
}

// hasReadOnlyCall reports whether a group has a workflow's call to a read-only handler.
func (x *Executor) hasReadOnlyCall(b *invocation, g *batch.Group) bool {
	f := &x.Scope.Plan.Functions[g.Target]
	for at := g.First; at >= 0; at = b.Next[at] {
		if m := &b.Messages[at]; held.Caller(m) != nil && f.Access(string(abi.PseudoHeader(m.Ext, abi.HeaderHandler))) == abi.AccessRead {
			return true
		}
	}
	return false
}

// applyReadOnlyCall is applyGroup for such a group. Unlike a read-only request, the call keeps its
// place among the address's messages, so a run reads what it has sent before.
func (x *Executor) applyReadOnlyCall(b *invocation, g *batch.Group) error {
	if g.Count > 1 || b.Len > 1 && x.effects.Maps.Modified() { // the writes may be another message's
		x.leave(b, g.First)
		return nil
	}
	answer, err := x.effects.ReadResponse(&b.Result, x.Scope.Plan.Functions[g.Target].Migrates())
	if err != nil {
		return x.fail(b.First(g), err, false)
	}
	return x.effects.Answer(b.First(g), answer)
}
