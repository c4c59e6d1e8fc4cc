package taskmanager

import (
	"math"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// untyped says that a message names no type, where that is seen at once.
func untyped(m *functions.Message) bool {
	return len(m.Ext) == 0 || functions.OnlyExt(m.Ext, functions.TagCoordinates)
}

// encodeSingles writes the first of groups for the guest, as long as they are of that function, with one state that is present and one message. It says how many these were.
// BenchmarkEngine pays for it: see abi.Batch.Single.
func (t *task) encodeSingles(b *invocation, f *plan.Function, groups []batch.Group, entries []statestore.Entry) int {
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
		if single.Type = nil; !untyped(m) {
			single.Type = functions.Ext(m.Ext, functions.TagType)
		}
		if !state.Present || len(single.Type) > math.MaxUint16 {
			return i
		}
		t.convert(m, &single)
		b.encoder.Single(f.Index, m.Key, state.Value, &single)
	}
	return len(groups)
}

// runBytes closes a run of groups, whose records get their room at once: about as much of the end of a chunk may stay empty.
const runBytes = output.ChunkBytes / 8

// applyAll applies the effects of a batch's groups, in their order.
func (t *task) applyAll(b *invocation) error {
	quick := len(t.maps.asked) == 0 && len(b.renewals.list) == 0 && !t.tracer.Active() && b.states <= partBytes
	end := 0 // of the groups at hand that are of one function, and no requests
	for i := 0; i < b.NumGroups; {
		if i >= end && quick {
			end = i + b.unasked(b.Groups[i:b.NumGroups])
		}
		n, err := t.applyRun(b, i, max(i, end))
		if n == 0 {
			b.result.Next()
			n, err = 1, t.applyGroup(b, i)
		}
		if err != nil {
			return err
		}
		i += n
	}
	return nil
}

// unasked is how many groups from the first on are of its function, and do not begin with a request.
func (b *invocation) unasked(groups []batch.Group) int {
	for i := range groups {
		if g := &groups[i]; g.Target != groups[0].Target || b.First(g).Kind == functions.KindRequest {
			return i
		}
	}
	return len(groups)
}

// applyRun is applyGroup for the first of these groups, as long as their effects are the commonest, alike, and beyond doubt: they name what those before them
// have, and are far from every limit. It says how many these were. BenchmarkEngine takes a sixth more instructions without it.
func (t *task) applyRun(b *invocation, from, to int) (n int, err error) {
	first, ok := b.result.Single()
	if !ok || from == to {
		return 0, nil
	}
	function := &t.scope.Plan.Functions[b.Groups[from].Target]
	if first.Sets() {
		if index, value := first.State(); index >= function.Inline || len(value) > partBytes {
			return 0, nil
		}
	}
	run := b.result.Run(b.run[:to-from], t.named.room(first), runBytes)
	for i := 0; i < len(run) && len(t.maps.writes) > 0; i++ {
		if refused := t.maps.settle(from+i, 1); refused != nil {
			b.result.Pass(run[:i+1])
			t.carryOut(b, run[:i], from)
			return i + 1, t.fail(b.First(&b.Groups[from+i]), refused.Error())
		}
	}
	b.result.Pass(run)
	t.carryOut(b, run, from)
	return len(run), nil
}

// carryOut applies states and ops of a run that begins with that group.
func (t *task) carryOut(b *invocation, run []abi.Single, from int) {
	if len(run) == 0 {
		return
	}
	groups := b.Groups[from:][:len(run)]
	if run[0].Sets() {
		t.setAll(b, run, groups)
	}
	switch run[0].Kind() {
	case abi.Egress:
		t.emitAll(run)
	case abi.Send:
		t.sendAll(b, run, groups)
	}
}

func (t *task) setAll(b *invocation, run []abi.Single, groups []batch.Group) {
	function, before := &t.scope.Plan.Functions[groups[0].Target], len(t.writes)
	index, _ := run[0].State()
	t.writes = slices.Grow(t.writes, len(run))[:before+len(run)]
	writes, expires := t.writes[before:][:len(run)], function.Lifetimes.Expiry(index, t.scope.Now)
	b.name(writes, 1, groups, function.States[index], t.scope.Groups)
	for i, s := range run {
		e := &writes[i]
		_, e.Value = s.State()
		e.Present, e.Expires = true, expires
	}
}

func (t *task) emitAll(run []abi.Single) {
	to, payload := t.named.egress, 0
	for _, s := range run {
		payload += s.Payload()
	}
	records := router.NewPlainEgress(to.Topic, t.scope.Now)
	room := t.output.Reserve(to.Cluster, to.Delivery, len(run), records.Size(len(run), payload), payload)
	at := 0
	for _, s := range run {
		both, key := s.KeyValue()
		at = records.Put(room, at, both, key)
	}
}

func (t *task) sendAll(b *invocation, run []abi.Single, groups []batch.Group) {
	var out functions.Message // its fields one by one, as in batch.add
	out.Target, out.Sender, out.Kind = t.named.id, groups[0].Target, functions.KindSend
	for i, s := range run {
		m := b.First(&groups[i])
		both, key := s.KeyValue()
		out.Time, out.Key, out.SenderKey, out.Value = m.Time, both[:key:key], m.Key, both[key:]
		t.deliver(&out)
	}
}

// room is up to how many bytes of key and value checkOp would have nothing to say against an op like that of s, going by those before it; -1: it may.
func (n *named) room(s abi.Single) int {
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
