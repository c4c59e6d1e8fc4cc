package effects

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/load"
	"github.com/weir-run/weir/sdk/abi"
)

// This file is the fast path for runs of the most common result: one message, one state and at most
// one op. See abi.Single.

// ApplySingles applies a run that starts at group from. Its ops must be within ValidUpTo.
func (a *Applier) ApplySingles(b *batch.Batch, run []abi.Single, from int) {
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
		a.Scope.Load.Sent(load.Function(groups[0].Target), load.Egress(a.targets.egress.Index), len(run))
	case abi.Send:
		a.sendAll(b, run, groups)
		a.Scope.Load.Sent(load.Function(groups[0].Target), load.Function(a.targets.id), len(run))
	}
}

func (a *Applier) setAll(b *batch.Batch, run []abi.Single, groups []batch.Group) {
	function, before := &a.Scope.Plan.Functions[groups[0].Target], len(a.Writes)
	index, _ := run[0].State()
	a.Writes = slices.Grow(a.Writes, len(run))[:before+len(run)]
	writes, expires := a.Writes[before:][:len(run)], function.Lifetimes.Expiry(index, a.Scope.Now)
	b.Locate(writes, 1, groups, function.States[index], a.Scope.Groups)
	for i, s := range run {
		e := &writes[i]
		_, e.Value = s.State()
		e.Present, e.Expires = true, expires
	}
}

func (a *Applier) emitAll(run []abi.Single) {
	to, payload := a.targets.egress, 0
	for _, s := range run {
		payload += s.Payload()
	}
	records := router.NewPlainEgress(to.Topic, a.Scope.Now)
	room := a.Output.Reserve(to.Cluster, to.Delivery, len(run), records.Size(len(run), payload), payload)
	at := 0
	for _, s := range run {
		both, key := s.KeyValue()
		at = records.Put(room, at, both, key)
	}
}

func (a *Applier) sendAll(b *batch.Batch, run []abi.Single, groups []batch.Group) {
	var out functions.Message // filled field by field, as in Batch.Add
	out.Target, out.Sender, out.Kind = a.targets.id, groups[0].Target, functions.KindSend
	for i, s := range run {
		m := b.First(&groups[i])
		both, key := s.KeyValue()
		out.Time, out.Key, out.SenderKey, out.Value = m.Time, both[:key:key], m.Key, both[key:]
		if a.Scope.Loading {
			out.Ext = nil
			a.inheritLoad(m, &out)
		}
		a.Deliver(&out)
	}
}

// ValidUpTo returns the payload size up to which an op like that of s is known to be valid, or -1.
func (a *Applier) ValidUpTo(s abi.Single) int {
	n := &a.targets
	switch kind := s.Kind(); {
	case kind == 0:
		return 0
	case a.Scope.Restored && a.Scope.Loading: // its message may have tags.Quiet
	case kind == abi.Egress && n.egress != nil && n.egress.ID == string(s.Target()):
		return n.fits
	case kind == abi.Send && a.Scope.Secret == nil && !a.Scope.Plan.HasOrdered && n.function != nil && string(n.function.NameBytes) == string(s.Target()):
		return keyed.MaxKeyBytes
	}
	return -1
}
