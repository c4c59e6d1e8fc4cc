package taskmanager

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/sdk/abi"
)

// untyped says that a message names no type, where that is seen at once.
func untyped(m *functions.Message) bool {
	return len(m.Ext) == 0 || functions.OnlyExt(m.Ext, functions.TagCoordinates)
}

// applyAll applies the effects of a batch's groups, in their order.
func (t *task) applyAll(b *batch) error {
	quick := len(t.maps.asked) == 0 && len(t.renewals.list) == 0 && !t.spans.any() && b.states <= partBytes
	for i := 0; i < b.groupN; i++ {
		if s, ok := b.result.Single(); ok && quick {
			if done, err := t.applySingle(b, i, s); err != nil {
				return err
			} else if done {
				b.result.Pass(s)
				continue
			}
		}
		b.result.Next()
		if err := t.applyGroup(b, i); err != nil {
			return err
		}
	}
	return nil
}

// applySingle is applyGroup for the commonest effects, where these are beyond doubt: they name what those before them have, and are far from every limit. It
// takes an eighth of the instructions off BenchmarkEngine. When done is false it has done nothing.
func (t *task) applySingle(b *batch, i int, s abi.Single) (done bool, err error) {
	g := &b.groups[i]
	m, kind, before := &b.messages[g.first], s.Kind(), len(t.writes)
	if m.Kind == functions.KindRequest || kind != 0 && !t.named.takes(s) {
		return false, nil
	}
	if s.Sets() {
		function := &t.program.functions[g.target]
		index, value := s.State()
		if index >= function.travelling || len(value) > partBytes {
			return false, nil
		}
		e := extend(&t.writes)
		e.Group, e.State, e.Hash, e.Present = functions.GroupOf(g.hash, t.groups), function.states[index], g.hash, true
		e.Key, e.Value, e.Expires = m.Key, value, function.lifetimes.expiry(index, t.now)
	}
	if len(t.maps.writes) > 0 {
		if err := t.maps.settle(i, 1); err != nil {
			t.writes = t.writes[:before]
			return true, t.fail(m, err.Error())
		}
	}
	switch kind {
	case abi.Egress:
		to := t.named.egress
		both, key := s.KeyValue()
		router.PutPlainEgress(t.outputRoom(to.cluster, to.delivery, router.PlainEgressSize(to.topic, both), len(both)), to.topic, both, key, t.now)
	case abi.Send:
		both, key := s.KeyValue()
		var out functions.Message // its fields one by one, as in batch.add
		out.Target, out.Sender, out.Kind, out.Time = t.named.id, g.target, functions.KindSend, m.Time
		out.Key, out.SenderKey, out.Value = both[:key:key], m.Key, both[key:]
		t.deliver(&out)
	}
	return true, nil
}

// takes says that checkOp would have nothing to say against an op, going by those before it.
func (n *named) takes(s abi.Single) bool {
	both, key := s.KeyValue()
	size := len(both)
	if s.Kind() == abi.Egress {
		return n.egress != nil && size <= n.fits && n.egress.id == string(s.Target())
	}
	return n.function != nil && key > 0 && size <= maxKeyBytes && string(n.function.nameBytes) == string(s.Target())
}
