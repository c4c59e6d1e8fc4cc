package weirtest

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/weir-run/weir/sdk/abi"
	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/window"
)

// maxOutput is where the output buffer stops doubling.
const maxOutput = 64 << 20

// invoke runs one message as a batch of its own and applies its effects.
func (h *Harness) invoke(m *message) {
	h.t.Helper()
	index := h.index(m.function)
	h.ids++
	m.abi.ID = h.ids
	h.batch.Reset(h.now.UnixMilli(), h.seed)
	h.batch.Group(uint16(index), []byte(m.key))
	key := h.stateKey(m, index)
	h.maps.begin(&message{function: m.function, key: key}, h.functions[index].States)
	for _, s := range h.functions[index].values() {
		value, ok := h.Bytes(m.function, key, s.Name)
		h.batch.State(value, ok)
	}
	h.batch.Message(h.events.annotate(m.abi, &h.functions[index]))
	var r abi.Result
	h.chains.passing = m.mark.Stage == window.Pass
	out, err := h.runBatch(h.batch.Bytes())
	h.chains.passing = false
	if err == nil {
		err = r.Open(out, h.batch.Groups(), h.batch.Counts())
	}
	if err != nil {
		h.t.Fatalf("weirtest: %s/%s: %v", m.function, m.key, err)
	}
	r.Next()
	h.apply(m, index, &r)
}

// runBatch passes an encoded batch to the guest, and returns a copy of its result.
func (h *Harness) runBatch(in []byte) ([]byte, error) {
	size := abi.GuestFull
	for size == abi.GuestFull && h.output <= maxOutput {
		h.guest.Out(h.output)
		copy(h.guest.In(len(in)), in) // which a run may change
		h.maps.undo()                 // of a run whose result did not fit
		if size = h.guest.Batch(len(in)); size == abi.GuestFull {
			h.output *= 2
		}
	}
	if size < 0 {
		return nil, fmt.Errorf("the batch failed with code %d", size)
	}
	return bytes.Clone(h.guest.Out(0)[:size]), nil
}

// fail records a failure. That of a final pass matters only if the pass may lead to a window.
func (h *Harness) fail(m *message, code uint16, text string) {
	h.t.Helper()
	if m.mark.Stage == window.Pass && (m.mark.Obstacle == window.ByProbe || !h.chains.feeding[m.mark.From]) {
		return
	}
	f := Failure{m.function, m.key, code, text}
	h.failures = append(h.failures, f)
	if m.root != nil {
		m.root.Failure, m.root.Status = &f, cmp.Or(abi.TerminalStatus(code), 500)
	}
	if code == abi.CodePanic {
		h.t.Fatalf("weirtest: %v", &f)
	}
}

func (h *Harness) apply(m *message, index int, r *abi.Result) {
	h.t.Helper()
	if code, text, failed := r.Failure(); failed {
		h.maps.undo()
		h.fail(m, code, string(text))
		return
	}
	if h.applyReadOnly(m, &h.functions[index], r) {
		return
	}
	v, err := h.decide(m, index, *r)
	if err != nil {
		h.maps.undo()
		h.fail(m, abi.CodeError, err.Error())
		return
	}
	if v.Discards {
		h.maps.undo()
	}
	h.maps.broadcast()
	var s abi.StateWrite
	for r.NextState(&s) {
		if v.Discards {
			continue
		}
		state := &h.functions[index].States[s.Index] // values come first
		if s.Delete {
			delete(h.state, place{m.function, m.key, state.Name})
		} else {
			h.store(m.function, m.key, state, s.Value)
		}
	}
	if !v.Discards {
		h.use(m, index)
	}
	var op abi.Op
	for r.NextOp(&op) {
		if h.chain != nil && h.chain.take(m, &op) {
			continue
		}
		if !h.follow(m, &v, &op) {
			continue
		}
		switch op.Kind {
		case abi.Stamp:
			m.abi.Time = op.Delay
		case abi.At:
			h.setEventTimer(m, &op)
		case abi.Send:
			h.send(m, &op)
		case abi.Later:
			h.delay(m, &op)
		case abi.Cancel:
			h.cancel(m, string(op.Topic))
		case abi.Egress:
			h.checkDeclared(m.function, "egress", op.Target, h.project.job.Egresses)
			h.records = append(h.records, record(&op))
		case abi.Reply, abi.Respond, abi.Hold, abi.Complete, abi.Request:
			h.applyHTTP(m, &op)
		}
	}
}

// use lets values stay that expire after use.
func (h *Harness) use(m *message, index int) {
	for i := range h.functions[index].States {
		state := &h.functions[index].States[i]
		if value, ok := h.Bytes(m.function, m.key, state.Name); ok && state.Expires.After == "use" {
			h.store(m.function, m.key, state, value)
		}
	}
}

func (h *Harness) send(m *message, op *abi.Op) {
	h.t.Helper()
	target, ext := h.route(string(op.Target), abi.KindSend, op.Ext)
	if m.mark.Stage != window.Pass {
		h.sent = append(h.sent, sent(m, op))
	}
	if h.index(target) < 0 || h.held[target] {
		return
	}
	h.queue = append(h.queue, message{function: target, key: string(op.Key), mark: m.mark, abi: abi.Message{
		Kind: abi.KindSend, Time: m.abi.Time, Type: op.Type, SenderType: []byte(m.function), SenderKey: []byte(m.key),
		Value: op.Value, Ext: ext,
	}})
	h.inheritOrder(m, &h.queue[len(h.queue)-1], op.Kind)
}

func sent(m *message, op *abi.Op) Sent {
	return Sent{weir.Address{Type: m.function, Key: m.key}, string(op.Target), string(op.Key), string(op.Type), Value{op.Value}}
}

func record(op *abi.Op) Record {
	r := Record{Egress: string(op.Target), Topic: string(op.Topic), Key: string(op.Key), Tombstone: op.NoValue, Value: Value{op.Value}}
	for rest := op.Ext; ; {
		tag, v, after, ok := abi.NextExt(rest)
		if !ok {
			return r
		}
		if tag == abi.TagTimestamp {
			r.Timestamp = time.UnixMilli(int64(binary.LittleEndian.Uint64(v)))
		}
		if tag == abi.TagHeader {
			if k, value, ok := abi.SplitHeader(v); ok {
				r.Headers = append(r.Headers, Header{string(k), string(value)})
			}
		}
		rest = after
	}
}
