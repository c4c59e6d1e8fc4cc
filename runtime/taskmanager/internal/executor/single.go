package executor

import (
	"math"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/load"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// This file has the fast paths for the most common group: one message, one state and at most one
// effect. See abi.Single.

// encodeSingles encodes the leading groups of function f that have one message and one stored
// state, and returns their number.
func (x *Executor) encodeSingles(b *invocation, f *plan.Function, groups []batch.Group, entries []statestore.Entry) int {
	if f.Inline != 1 {
		return 0
	}
	var single abi.Message
	for i := range groups {
		g := &groups[i]
		if g.Count != 1 || g.Target != groups[0].Target {
			return i
		}
		m, state := b.First(g), &entries[i*len(f.Reads)]
		single.Type = functions.Ext(m.Ext, functions.TagType)
		if !state.Present || len(single.Type) > math.MaxUint16 {
			return i
		}
		x.convert(m, &single)
		b.encoder.Single(f.Index, m.Key, state.Value, &single)
	}
	return len(groups)
}

// runBytes limits a run, whose records are reserved together and may leave this much of a chunk
// unused.
const runBytes = output.ChunkBytes / 8

// runCandidates returns the number of leading groups that share a function and do not start with a
// request or one of its steps.
func (b *invocation) runCandidates(groups []batch.Group) int {
	for i := range groups {
		if g := &groups[i]; g.Target != groups[0].Target || b.First(g).Kind != functions.KindIngress && mayLink(b.First(g)) {
			return i
		}
	}
	return len(groups)
}

// applyRun applies the leading groups in [from, to) whose effects need no validation, because they
// match an effect that has passed it and are far from all limits. It returns their number. Without
// it, BenchmarkEngine executes 17% more instructions.
func (x *Executor) applyRun(b *invocation, from, to int) (n int, err error) {
	first, ok := b.result.Single()
	if !ok || from == to {
		return 0, nil
	}
	function := &x.scope.Plan.Functions[b.Groups[from].Target]
	if first.Sets() {
		if index, value := first.State(); index >= function.Inline || len(value) > partBytes {
			return 0, nil
		}
	}
	run := b.result.Run(b.run[:to-from], x.applier.targets.room(first), runBytes)
	for i := 0; i < len(run) && x.maps.NeedsStage(); i++ {
		if refused := x.maps.Stage(from+i, 1); refused != nil {
			b.result.Pass(run[:i+1])
			x.applier.applySingles(b, run[:i], from)
			return i + 1, x.fail(b.First(&b.Groups[from+i]), refused.Error())
		}
	}
	b.result.Pass(run)
	x.applier.applySingles(b, run, from)
	return len(run), nil
}

// applySingles applies a run that starts at group from.
func (a *applier) applySingles(b *invocation, run []abi.Single, from int) {
	if len(run) == 0 {
		return
	}
	groups := b.Groups[from:][:len(run)]
	if run[0].Sets() {
		a.setAll(b, run, groups)
	}
	switch run[0].Kind() {
	case abi.Egress:
		a.emitAll(run)
		a.scope.Load.Sent(load.Function(groups[0].Target), load.Egress(a.targets.egress.Index), len(run))
	case abi.Send:
		a.sendAll(b, run, groups)
		a.scope.Load.Sent(load.Function(groups[0].Target), load.Function(a.targets.id), len(run))
	}
}

func (a *applier) setAll(b *invocation, run []abi.Single, groups []batch.Group) {
	function, before := &a.scope.Plan.Functions[groups[0].Target], len(a.writes)
	index, _ := run[0].State()
	a.writes = slices.Grow(a.writes, len(run))[:before+len(run)]
	writes, expires := a.writes[before:][:len(run)], function.Lifetimes.Expiry(index, a.scope.Now)
	b.locate(writes, 1, groups, function.States[index], a.scope.Groups)
	for i, s := range run {
		e := &writes[i]
		_, e.Value = s.State()
		e.Present, e.Expires = true, expires
	}
}

func (a *applier) emitAll(run []abi.Single) {
	to, payload := a.targets.egress, 0
	for _, s := range run {
		payload += s.Payload()
	}
	records := router.NewPlainEgress(to.Topic, a.scope.Now)
	room := a.output.Reserve(to.Cluster, to.Delivery, len(run), records.Size(len(run), payload), payload)
	at := 0
	for _, s := range run {
		both, key := s.KeyValue()
		at = records.Put(room, at, both, key)
	}
}

func (a *applier) sendAll(b *invocation, run []abi.Single, groups []batch.Group) {
	var out functions.Message // filled field by field, as in Batch.Add
	out.Target, out.Sender, out.Kind = a.targets.id, groups[0].Target, functions.KindSend
	for i, s := range run {
		m := b.First(&groups[i])
		both, key := s.KeyValue()
		out.Time, out.Key, out.SenderKey, out.Value = m.Time, both[:key:key], m.Key, both[key:]
		a.deliver(&out)
	}
}

// room returns the payload size up to which an op like that of s is known to be valid, or -1.
func (n *targetCache) room(s abi.Single) int {
	switch kind := s.Kind(); {
	case kind == 0:
		return 0
	case kind == abi.Egress && n.egress != nil && n.egress.ID == string(s.Target()):
		return n.fits
	case kind == abi.Send && n.function != nil && string(n.function.NameBytes) == string(s.Target()):
		return keyed.MaxKeyBytes
	}
	return -1
}
