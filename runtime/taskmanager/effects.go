package taskmanager

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// maxSentBytes bounds what a function sends and replies: with keys, and as text in the state, it still fits a message and a value.
const maxSentBytes = functions.MaxMessageBytes / 2

// longType says why a message cannot be handed to a guest.
const longType = "the name of its type has more than 65535 bytes"

// effect is an op that was checked, with what it names.
type effect struct {
	abi.Op
	target uint16       // of Send and Later
	egress *plan.Egress // of Egress
}

// named is what the last effects of the guest call at hand have named, which most of the others name too.
type named struct {
	function *plan.Function
	id       uint16 // of that
	egress   *plan.Egress
	fits     int // bytes of key and value of the largest record that it has taken for its own topic, without headers; -1: none
}

// applyGroup applies the effects of one group's invocations, all or nothing for each. When one of them asks for what
// cannot be done, the group's messages run one by one instead, and that one fails.
func (t *task) applyGroup(b *invocation, i int) error {
	g := &b.Groups[i]
	before := len(t.writes)
	bad, err := t.readGroup(b, g)
	if err == nil && len(t.maps.writes) > 0 {
		bad, err = g.First, t.maps.settle(i, b.result.Done())
	}
	if err != nil {
		t.writes = t.writes[:before]
		if g.Count == 1 {
			return t.fail(&b.Messages[bad], err.Error())
		}
		t.leave(b, g.First)
		return nil
	}
	if len(t.maps.asked) > 0 {
		t.maps.broadcast(i, b.result.Done())
	}
	if len(b.renewals.list) > 0 {
		t.renew(b, i, before)
	}
	answered, err := t.applyOps(b, g)
	if err != nil {
		return err
	}
	at := g.First
	for range b.result.Done() {
		m := &b.Messages[at]
		if m.Kind == functions.KindRequest && answered&(1<<at) == 0 {
			if err := t.answer(m, router.Answer{Status: statusNoContent, Fuel: t.share}); err != nil {
				return err
			}
		}
		at = b.Next[at]
	}
	_, text, failed := b.result.Failure()
	if !failed {
		return nil
	}
	t.leave(b, b.Next[at])
	return t.fail(&b.Messages[at], string(text))
}

// readGroup puts what a group writes into t.writes, and its ops into t.effects, if all of it can be applied; bad is the message
// at fault.
func (t *task) readGroup(b *invocation, g *batch.Group) (bad int16, err error) {
	r, function, written := &b.result, &t.scope.Plan.Functions[g.Target], 0
	var write abi.StateWrite
	for r.NextState(&write) {
		if write.Index >= function.Inline {
			return g.First, fmt.Errorf("guest wrote state %d of a function that declares %d", write.Index, function.Inline)
		}
		if len(write.Value) > statestore.MaxValueBytes {
			return g.First, fmt.Errorf("state %d of %d bytes is larger than the limit of %d", write.Index, len(write.Value), statestore.MaxValueBytes)
		}
		written += len(write.Value)
		e := extend(&t.writes)
		e.Group, e.State, e.Hash, e.Key = functions.GroupOf(g.Hash, t.scope.Groups), function.States[write.Index], g.Hash, b.Messages[g.First].Key
		e.Value, e.Present, e.Expires = write.Value, !write.Delete, function.Lifetimes.Expiry(write.Index, t.scope.Now)
	}
	if b.states+written > maxStateBytes {
		if err := t.checkStates(b, g); err != nil {
			return g.First, err
		}
	}
	t.effects = t.effects[:0]
	for r.Ops() > 0 {
		e := extend(&t.effects)
		r.NextOp(&e.Op)
		if err := t.checkOp(e); err != nil {
			return b.Nth(g, e.Message), err
		}
	}
	return 0, nil
}

func (t *task) checkOp(op *effect) error {
	switch op.Kind {
	case abi.Send:
		return t.checkSend(op)
	case abi.Later:
		if err := t.checkSend(op); err != nil {
			return err
		}
		return checkDelay(&op.Op)
	case abi.Cancel:
		return checkToken(op.Topic)
	case abi.Egress:
		return t.checkRecord(op)
	case abi.Reply:
		if len(op.Value) > maxSentBytes {
			return fmt.Errorf("reply of %d bytes is larger than the limit of %d", len(op.Value), maxSentBytes)
		}
	}
	return nil
}

func (t *task) checkSend(op *effect) error {
	if last := &t.named; last.function == nil || string(last.function.NameBytes) != string(op.Target) {
		id, known := t.scope.Plan.IDs[string(op.Target)]
		if !known {
			return fmt.Errorf("send to %s: no module of the job has this function type", op.Target)
		}
		last.function, last.id = &t.scope.Plan.Functions[id], id
	}
	op.target = t.named.id
	if len(op.Key) == 0 || len(op.Key) > keyed.MaxKeyBytes {
		return fmt.Errorf("send to %s: key of %d bytes; it must have 1 to %d", op.Target, len(op.Key), keyed.MaxKeyBytes)
	}
	if size := len(op.Value) + len(op.Type) + len(op.Ext); size > maxSentBytes {
		return fmt.Errorf("send to %s: value, type and headers of %d bytes are larger than the limit of %d", op.Target, size, maxSentBytes)
	}
	if len(op.Ext) > 0 && len(functions.Ext(op.Ext, functions.TagType)) > math.MaxUint16 {
		return fmt.Errorf("send to %s: %s", op.Target, longType)
	}
	return nil
}

// checkRecord asks the egress whether it takes a record, unless it has just taken a larger one.
func (t *task) checkRecord(op *effect) error {
	last := &t.named
	if last.egress == nil || last.egress.ID != string(op.Target) {
		if last.egress, last.fits = t.scope.Plan.Egresses[string(op.Target)], -1; last.egress == nil {
			return fmt.Errorf("egress %q is not declared by the job", op.Target)
		}
	}
	op.egress = last.egress
	plain, size := len(op.Topic)+len(op.Ext) == 0 && !op.NoKey, len(op.Key)+len(op.Value)
	if plain && size <= last.fits {
		return nil
	}
	if len(op.Topic) > 0 {
		if err := op.egress.CheckTopic(op.Topic); err != nil {
			return err
		}
	}
	if at := recordTime(op.Ext, 0); at < 0 || at > maxRecordTime {
		return fmt.Errorf("egress %q: record timestamp of %d ms is outside the years 1970 to 2261", op.Target, at)
	}
	fillRecord(op.egress, &t.record, &op.Op)
	if err := t.scope.Plan.Clusters[op.egress.Cluster].Egress.Check(&t.record); err != nil {
		return fmt.Errorf("egress %q, topic %q: %w", op.Target, t.record.Topic, err)
	}
	if plain {
		last.fits = size
	}
	return nil
}

// maxRecordTime is the latest timestamp, in Unix milliseconds, that clients which count in
// nanoseconds can represent.
const maxRecordTime = math.MaxInt64 / 1_000_000

// recordTime returns the timestamp that the guest set on an egress record, or now if it set none.
func recordTime(ext []byte, now int64) int64 {
	for tag, value := range functions.Exts(ext) {
		if tag == functions.TagTimestamp && len(value) == 8 {
			now = int64(binary.LittleEndian.Uint64(value))
		}
	}
	return now
}

// fill makes r the record that op asks for, but for its time. Key and value of an op are never nil.
func fillRecord(e *plan.Egress, r *router.EgressRecord, op *abi.Op) {
	r.Topic, r.Key, r.Value, r.Ext = op.Topic, op.Key, op.Value, op.Ext
	if len(r.Topic) == 0 {
		r.Topic = e.Topic
	}
	if op.NoKey {
		r.Key = nil
	}
	if op.NoValue {
		r.Value = nil
	}
}

// applyOps carries out the ops of a group and says which of the batch's messages have their answer, a bit for each.
func (t *task) applyOps(b *invocation, g *batch.Group) (answered uint64, err error) {
	at, n := g.First, 0
	for i := range t.effects {
		op := &t.effects[i]
		for ; n < op.Message; n++ {
			at = b.Next[at]
		}
		m := &b.Messages[at]
		switch op.Kind {
		case abi.Send, abi.Later:
			out := functions.Message{
				Target: op.target, Sender: g.Target, Kind: functions.KindSend, Time: m.Time,
				Key: op.Key, SenderKey: m.Key, Value: op.Value,
			}
			if len(op.Ext)+len(op.Type) > 0 {
				t.ext = appendSentExt(t.ext[:0], &op.Op)
				out.Ext = t.ext
			}
			if t.tracer != nil {
				out.Ext = t.tracer.Sent(m, out.Ext)
			}
			if op.Kind == abi.Later {
				t.delay(&out, &op.Op)
				continue
			}
			t.deliver(&out)
		case abi.Cancel:
			t.cancelDelayed(g.Target, m.Key, op.Topic)
		case abi.Egress:
			egress := op.egress
			fillRecord(egress, &t.record, &op.Op)
			t.record.Time = recordTime(op.Ext, t.scope.Now)
			if t.tracer != nil {
				t.tracer.Emitted(m, egress.Delivery, &t.record, t.scope.Plan.Clusters[egress.Cluster].Egress)
			}
			t.output.Emit(egress.Cluster, egress.Delivery, &t.record)
		case abi.Reply:
			if m.Kind == functions.KindRequest {
				answered |= 1 << at
				if err := t.answer(m, router.Answer{Status: statusOK, Body: append([]byte(nil), op.Value...), Fuel: t.share}); err != nil {
					return answered, err
				}
			}
		}
	}
	return answered, nil
}

// appendSentExt appends the extensions that a guest gives a message. Others are the platform's own, which a guest may have copied
// from a message that it got: they are skipped.
func appendSentExt(ext []byte, op *abi.Op) []byte {
	for tag, value := range functions.Exts(op.Ext) {
		if tag == functions.TagType || tag == functions.TagHeader || tag == functions.TagCoordinates {
			ext = functions.AppendExt(ext, tag, value)
		}
	}
	if len(op.Type) > 0 {
		ext = functions.AppendExt(ext, functions.TagType, op.Type)
	}
	return ext
}
