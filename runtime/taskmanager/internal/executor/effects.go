package executor

import (
	"encoding/binary"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/capture"
	"github.com/weir-run/weir/runtime/taskmanager/internal/exchange"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/load"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
)

// applier validates and carries out the effects in a guest's response.
type applier struct {
	scope    *scope.Scope
	state    *keyed.Store
	exchange *exchange.Exchange
	timers   *timers.Index
	output   *output.Buffer
	calls    *outbound.Dispatcher
	tracer   *monitor.Tracer

	writes  []statestore.Entry // state writes of the current call
	effects []effect           // validated ops of the current group
	targets targetCache
	fuel    int64               // mean fuel per message of the current call
	ext     []byte              // scratch for a sent message
	record  router.EgressRecord // scratch; a local variable would escape to the heap

	links       []byte // backs the links of effects
	marked      []byte // scratch for addMark
	lastRequest uint64 // the last held.Link.Request; starts at a random number

	captured *capture.Record // nil unless the current call is being recorded

	lateRedrives map[string]bool // see noteLate
}

// effect is a validated op with its resolved target.
type effect struct {
	abi.Op
	target  uint16       // of Send and Later
	handler []byte       // of Send and Later; nil for the default handler
	egress  *plan.Egress // of Egress
	link    []byte       // the extensions of package held and functions.TagFiring, or nil
	mark    window.Mark
}

// applyOps carries out a group's staged ops. It returns a bit for each message that was answered.
func (a *applier) applyOps(b *invocation, g *batch.Group) (answered uint64, err error) {
	at, n := g.First, 0
	stamped, stamp := -1, int64(0) // the last message that set an event time, and that time
	for i := range a.effects {
		op := &a.effects[i]
		for ; n < op.Message; n++ {
			at = b.Next[at]
		}
		m := &b.Messages[at]
		if a.captured != nil {
			a.captured.Effect(&op.Op, op.target, op.handler, op.egress)
		}
		a.addMark(op)
		switch op.Kind {
		case abi.Stamp:
			stamped, stamp = n, op.Delay
		case abi.Send, abi.Later, abi.At:
			if stamped != n {
				stamp = m.Time
			}
			a.send(m, op, stamp)
		case abi.Cancel:
			a.cancelDelayed(g.Target, m.Key, op.Topic)
		case abi.Egress:
			a.emit(m, op)
		case abi.Request:
			a.request(m, op)
		case abi.Complete:
			if err := a.complete(m, &op.Op); err != nil {
				return answered, err
			}
		case abi.Reply, abi.Respond, abi.Hold:
			if held.AwaitsReply(m) {
				answered |= 1 << at
				if err := a.respond(m, op); err != nil {
					return answered, err
				}
			}
		}
	}
	return answered, nil
}

// send sends or schedules a message that m caused.
func (a *applier) send(m *functions.Message, op *effect, eventTime int64) {
	out := functions.Message{
		Target: op.target, Sender: m.Target, Kind: functions.KindSend, Time: eventTime,
		Key: op.Key, SenderKey: m.Key, Value: op.Value,
	}
	if user := causedBy(m); len(op.Ext)+len(op.Type)+len(op.handler)+len(op.link) > 0 || user != functions.NoUser {
		a.ext = user.Append(appendSentExt(a.ext[:0], op))
		out.Ext = a.ext
	}
	if a.tracer != nil {
		out.Ext = a.tracer.Sent(m, out.Ext)
	}
	a.scope.Load.Sent(load.Function(m.Target), load.Function(op.target), 1)
	if m.Kind == functions.KindRequest {
		a.noteLateOutput(m, &out, op)
	}
	if op.Kind != abi.Send {
		a.delay(&out, &op.Op)
		return
	}
	a.deliver(&out)
}

// request makes a service call that m caused.
func (a *applier) request(m *functions.Message, op *effect) {
	if a.output.DryRun != nil {
		a.output.DryRun.Call(m, &op.Op)
		return
	}
	a.writes = append(a.writes, a.calls.Add(m, &op.Op, op.link))
}

// emit writes an egress record that m caused.
func (a *applier) emit(m *functions.Message, op *effect) {
	egress := op.egress
	a.scope.Load.Sent(load.Function(m.Target), load.Egress(egress.Index), 1)
	fillRecord(egress, &a.record, &op.Op)
	if a.output.DryRun != nil {
		a.output.DryRun.Emit(m, &a.record)
		return
	}
	a.record.Time = recordTime(op.Ext, a.scope.Now)
	if a.tracer != nil {
		a.tracer.Emitted(m, egress.Delivery, &a.record, a.scope.Plan.Clusters[egress.Cluster].Egress)
	}
	a.output.Emit(egress.Cluster, egress.Delivery, &a.record)
}

// deliver routes a message to the task that owns its key.
func (a *applier) deliver(m *functions.Message) {
	if a.exchange.Route(m) {
		a.scope.Expose() // the receiver may make it visible outside
	}
}

// delay stores a message in its sender's key group until it is due.
func (a *applier) delay(m *functions.Message, op *abi.Op) {
	d := timers.Delayed{Message: *m, Due: a.scope.Now + op.Delay, Token: op.Topic}
	if op.Kind == abi.At {
		d.Event, d.Due, d.Message.Time = true, op.Delay, op.Delay
	}
	a.writes = append(a.writes, a.timers.Schedule(a.scope.GroupOf(m.SenderKey), &d))
}

// cancelDelayed deletes an address's delayed message with the given token, if there is one.
func (a *applier) cancelDelayed(function uint16, key, token []byte) {
	a.writes = append(a.writes, a.timers.Cancel(a.scope.GroupOf(key), function, key, token))
}

// answer responds to a request at the next commit, and stores the response if the request has an
// Idempotency-Key. A workflow's call gets its response at once.
func (a *applier) answer(m *functions.Message, answer router.Answer) error {
	if caller := held.Caller(m); caller != nil {
		a.answerCaller(m, caller, answer)
		return nil
	}
	a.reportLateOutput(m, &answer)
	if key := functions.Ext(m.Ext, functions.TagIdempotency); key != nil {
		if err := a.state.SaveAnswer(m, key, &answer); err != nil {
			return err
		}
	}
	a.output.Reply(m, answer)
	return nil
}

// fillRecord sets all fields of r except its timestamp.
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

// recordTime returns the timestamp that the guest set on an egress record, or now if it set none.
func recordTime(ext []byte, now int64) int64 {
	for tag, value := range functions.Exts(ext) {
		if tag == functions.TagTimestamp && len(value) == 8 {
			now = int64(binary.LittleEndian.Uint64(value))
		}
	}
	return now
}

// appendSentExt appends the extensions that a guest may set on a message. It skips the platform's
// own, which a guest may have copied from its input.
func appendSentExt(ext []byte, op *effect) []byte {
	if op.handler != nil {
		ext = abi.AppendHeader(ext, abi.HeaderHandler, op.handler)
	}
	for tag, value := range functions.Exts(op.Ext) {
		if tag == functions.TagType || tag == functions.TagHeader && !abi.IsClaims(value) || tag == functions.TagCoordinates {
			ext = functions.AppendExt(ext, tag, value)
		}
	}
	if len(op.Type) > 0 {
		ext = functions.AppendExt(ext, functions.TagType, op.Type)
	}
	return append(ext, op.link...)
}
