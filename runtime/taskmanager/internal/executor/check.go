package executor

import (
	"bytes"
	"fmt"
	"math"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
)

// maxSentBytes limits a sent message or a reply, so that it still fits a message with its keys, and
// a state value as JSON.
const maxSentBytes = functions.MaxMessageBytes / 2

// maxRecordTime is the latest timestamp, in Unix milliseconds, that clients which count in
// nanoseconds can represent.
const maxRecordTime = math.MaxInt64 / 1_000_000

// targetCache remembers the last targets validated in a call, because most effects repeat them.
type targetCache struct {
	function *plan.Function
	id       uint16 // ID of function
	egress   *plan.Egress
	fits     int // largest payload that egress accepted for its default topic without headers, or -1
}

// stage validates a group's results and collects them in writes and effects. On an error, bad is
// the message at fault.
func (a *applier) stage(b *invocation, g *batch.Group) (bad int16, err error) {
	r, function, written := &b.result, &a.scope.Plan.Functions[g.Target], 0
	var write abi.StateWrite
	for r.NextState(&write) {
		if write.Index >= function.Inline {
			return g.First, fmt.Errorf("guest wrote state %d of a function that declares %d", write.Index, function.Inline)
		}
		if len(write.Value) > statestore.MaxValueBytes {
			return g.First, fmt.Errorf("state %d of %d bytes is larger than the limit of %d", write.Index, len(write.Value), statestore.MaxValueBytes)
		}
		written += len(write.Value)
		e := scratch.Extend(&a.writes)
		e.Group, e.State, e.Hash, e.Key = functions.GroupOf(g.Hash, a.scope.Groups), function.States[write.Index], g.Hash, b.Messages[g.First].Key
		e.Value, e.Present, e.Expires = write.Value, !write.Delete, function.Lifetimes.Expiry(write.Index, a.scope.Now)
	}
	if b.states+written > maxStateBytes {
		if err := a.checkStates(b, g); err != nil {
			return g.First, err
		}
	}
	a.effects = a.effects[:0]
	for r.Ops() > 0 {
		e := scratch.Extend(&a.effects)
		r.NextOp(&e.Op)
		e.link, e.mark.Stage = nil, window.Unmarked
		if err := a.checkOp(function, e); err != nil {
			return b.Nth(g, e.Message), err
		}
	}
	return 0, nil
}

// checkStates prevents an address's states from growing too large for any call.
func (a *applier) checkStates(b *invocation, g *batch.Group) error {
	entries := b.entries
	for i := 0; &b.Groups[i] != g; i++ {
		entries = entries[len(a.scope.Plan.Functions[b.Groups[i].Target].Reads):]
	}
	before := valueBytes(entries[:a.scope.Plan.Functions[g.Target].Inline])
	after := before
	var write abi.StateWrite
	r := b.result
	for r.Rewind(); r.NextState(&write); {
		after += len(write.Value) - len(entries[write.Index].Value)
	}
	if after <= maxStateBytes || after <= before {
		return nil
	}
	return fmt.Errorf("the states of this key would total %d bytes; the limit is %d, not counting maps and lists", after, maxStateBytes)
}

func (a *applier) checkOp(caller *plan.Function, op *effect) error {
	switch op.Kind {
	case abi.Send:
		return a.checkSend(op)
	case abi.Later:
		if err := a.checkSend(op); err != nil {
			return err
		}
		return checkDelay(&op.Op)
	case abi.At, abi.Stamp, abi.Punctuate:
		return a.checkEventTime(caller, op)
	case abi.Cancel:
		return checkToken(op.Topic)
	case abi.Egress:
		return a.checkRecord(op)
	case abi.Reply, abi.Respond, abi.Hold, abi.Complete:
		return checkResponse(&op.Op)
	case abi.Request:
		return outbound.Check(a.scope.Plan.Job, caller, &op.Op)
	}
	return nil
}

func (a *applier) checkSend(op *effect) error {
	if op.handler = nil; bytes.IndexByte(op.Target, '#') >= 0 {
		op.Target, op.handler, _ = bytes.Cut(op.Target, []byte("#"))
	}
	if a.scope.Plan.HasRemote {
		a.addressRemote(op)
	}
	if last := &a.targets; last.function == nil || string(last.function.NameBytes) != string(op.Target) {
		id, known := a.scope.Plan.IDs[string(op.Target)]
		if !known {
			return fmt.Errorf("send to %s: no module of the job has this function type", op.Target)
		}
		last.function, last.id = &a.scope.Plan.Functions[id], id
	}
	op.target = a.targets.id
	if len(op.Key) == 0 || len(op.Key) > keyed.MaxKeyBytes {
		return fmt.Errorf("send to %s: key of %d bytes; it must have 1 to %d bytes", op.Target, len(op.Key), keyed.MaxKeyBytes)
	}
	if size := len(op.Value) + len(op.Type) + len(op.Ext); size > maxSentBytes {
		return fmt.Errorf("send to %s: value, type and headers of %d bytes are larger than the limit of %d", op.Target, size, maxSentBytes)
	}
	if len(op.Ext) > 0 && len(functions.Ext(op.Ext, functions.TagType)) > math.MaxUint16 {
		return fmt.Errorf("send to %s: %s", op.Target, longType)
	}
	if op.handler != nil {
		if functions.Ext(op.link, held.TagCaller) != nil && a.targets.function.Access(string(op.handler)) == abi.AccessRead {
			return nil
		}
		return a.targets.function.CheckReceiver(op.handler)
	}
	return nil
}

// checkRecord asks the egress to validate a record, unless it has just accepted a larger one.
func (a *applier) checkRecord(op *effect) error {
	last := &a.targets
	if last.egress == nil || last.egress.ID != string(op.Target) {
		if last.egress, last.fits = a.scope.Plan.Egresses[string(op.Target)], -1; last.egress == nil {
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
	fillRecord(op.egress, &a.record, &op.Op)
	if encode := op.egress.Encoder; encode != nil {
		plain = false // every record must come this way
		if !op.NoValue {
			a.record.Time = recordTime(op.Ext, a.scope.Now)
			if err := encode(&a.record); err != nil {
				return fmt.Errorf("egress %q, topic %q: %w", op.Target, a.record.Topic, err)
			}
			op.Value, op.Ext = a.record.Value, a.record.Ext
		}
	}
	if err := a.scope.Plan.Clusters[op.egress.Cluster].Egress.Check(&a.record); err != nil {
		return fmt.Errorf("%s: %w", op.egress.Describe(a.record.Topic), err)
	}
	if plain {
		last.fits = size
	}
	return nil
}

// checkDelay validates the delay and token of a delayed message.
func checkDelay(op *abi.Op) error {
	if op.Delay < 1 || op.Delay > abi.MaxDelay {
		return fmt.Errorf("send to %s: delayed by %d ms; the delay must be 1 to %d ms (10 years)", op.Target, op.Delay, int64(abi.MaxDelay))
	}
	if len(op.Topic) == 0 {
		return nil
	}
	return checkToken(op.Topic)
}

func checkToken(token []byte) error {
	if len(token) == 0 || len(token) > abi.MaxToken {
		return fmt.Errorf("the token of a delayed message has %d bytes; it must have 1 to %d", len(token), abi.MaxToken)
	}
	return nil
}
