package executor

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/stepresult"
	"github.com/weir-run/weir/sdk/abi"
)

// This file is the receiving side of a workflow's call. A call is a message with a return address.
// It gets a response wherever a request does, but as a message in the same epoch.

// answerCaller sends a response from the address of m to a return address.
func (a *applier) answerCaller(m *functions.Message, caller []byte, answer router.Answer) {
	result := stepresult.FromAnswer(&answer)
	a.resolve(m, caller, &result)
}

func (a *applier) resolve(m *functions.Message, caller []byte, result *abi.Record) {
	out, ok := stepresult.Message(m, caller, result, a.ext[:0])
	if !ok {
		a.output.LogFailure("cannot deliver the result of a workflow's call, because its return address is corrupt")
		return
	}
	if a.ext = out.Ext; a.tracer != nil {
		out.Ext = a.tracer.Sent(m, out.Ext)
	}
	a.scope.Changed()
	a.deliver(&out)
}

// hasReadOnlyCall reports whether a group has a workflow's call to a read-only handler.
func hasReadOnlyCall(x *Executor, b *invocation, g *batch.Group) bool {
	f := &x.scope.Plan.Functions[g.Target]
	for at := g.First; at >= 0; at = b.Next[at] {
		if m := &b.Messages[at]; held.Caller(m) != nil && f.Access(string(abi.PseudoHeader(m.Ext, abi.HeaderHandler))) == abi.AccessRead {
			return true
		}
	}
	return false
}

// applyReadOnlyCall is applyGroup for such a group. Unlike a read-only request, the call keeps its
// place among the address's messages, so a run reads what it has sent before.
func applyReadOnlyCall(x *Executor, b *invocation, g *batch.Group) error {
	if g.Count > 1 || b.Len > 1 && x.maps.Modified() { // the writes may be another message's
		x.leave(b, g.First)
		return nil
	}
	answer, err := x.readResponse(&b.result, x.scope.Plan.Functions[g.Target].Migrates())
	if err != nil {
		return x.fail(b.First(g), err.Error())
	}
	return x.applier.answer(b.First(g), answer)
}
