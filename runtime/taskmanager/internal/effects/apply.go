package effects

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/capture"
	"github.com/weir-run/weir/runtime/taskmanager/internal/load"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
)

// ApplyGroup carries out the staged ops of a group whose first done messages succeeded. A request
// without a response among them gets 204.
func (a *Applier) ApplyGroup(b *batch.Batch, g *batch.Group, done int) error {
	a.linkGroup(b, g, done)
	a.Capture.Current.End(capture.Applied)
	ops, at := a.staged, g.First
	for n := range done {
		m := &b.Messages[at]
		a.invocation++
		eventTime, unanswered := m.Time, held.AwaitsReply(m)
		for ; len(ops) > 0 && ops[0].Message == n; ops = ops[1:] {
			switch op := &ops[0]; op.Kind {
			case abi.Stamp:
				eventTime = op.Delay
			case abi.Reply, abi.Respond, abi.Hold:
				unanswered = false
			}
			if err := a.Apply(m, &ops[0], eventTime); err != nil {
				return err
			}
		}
		if unanswered {
			if err := a.Answer(m, router.Answer{Status: http.StatusNoContent, Fuel: a.Fuel}); err != nil {
				return err
			}
		}
		at = b.Next[at]
	}
	return nil
}

// ApplyAll is ApplyGroup for any number of messages, whose staged ops neither stamp nor hold.
func (a *Applier) ApplyAll(messages []functions.Message) error {
	a.Capture.Current.End(capture.Applied)
	a.links = a.links[:0]
	rest := a.staged
	for n := range messages {
		end := 0
		for end < len(rest) && rest[end].Message == n {
			end++
		}
		m, ops := &messages[n], rest[:end]
		rest = rest[end:]
		if MayLink(m) {
			a.link(m, ops)
		}
		a.invocation++
		answered := false
		for i := range ops {
			answered = answered || ops[i].Kind == abi.Reply || ops[i].Kind == abi.Respond
			if err := a.Apply(m, &ops[i], m.Time); err != nil {
				return err
			}
		}
		if !answered && held.AwaitsReply(m) {
			if err := a.Answer(m, router.Answer{Status: http.StatusNoContent}); err != nil {
				return err
			}
		}
	}
	return nil
}

// Apply carries out a staged op as an effect of m. eventTime is that of a message that it sends.
func (a *Applier) Apply(m *functions.Message, op *Effect, eventTime int64) error {
	if record := a.Capture.Current; record != nil {
		record.Effect(&op.Op, op.target, op.handler, op.egress)
	}
	a.addMark(op)
	if a.Scope.Secret != nil {
		a.identify(m, op)
	}
	if a.Queue.HasTimers() && op.endsTimer() {
		a.Queue.CancelTimer(m, op.Topic)
	}
	switch op.Kind {
	case abi.Send, abi.Later, abi.At:
		a.send(m, op, eventTime)
	case abi.Cancel:
		a.Writes = append(a.Writes, a.Timers.Cancel(a.Scope.GroupOf(m.Key), m.Target, m.Key, op.Topic))
	case abi.Egress:
		a.emit(m, op)
	case abi.Request:
		a.request(m, op)
	case abi.Complete:
		return a.complete(m, &op.Op)
	case abi.Reply, abi.Respond, abi.Hold:
		if held.AwaitsReply(m) {
			return a.respond(m, op)
		}
	case abi.Stamp, abi.Punctuate: // the caller has used their times
	default:
		return fmt.Errorf("cannot apply an effect of kind %d", op.Kind)
	}
	return nil
}

// endsTimer reports whether e cancels or replaces the delayed message with the token e.Topic.
func (e *Effect) endsTimer() bool {
	return len(e.Topic) > 0 && (e.Kind == abi.Cancel || e.Kind == abi.Later || e.Kind == abi.At)
}

// CancelsWithin reports whether a staged group has run a timer that one of its earlier messages cancels.
func (a *Applier) CancelsWithin(b *batch.Batch, g *batch.Group) bool {
	for n, at := 1, b.Next[g.First]; at >= 0; n, at = n+1, b.Next[at] {
		token, _ := queue.TimerToken(&b.Messages[at])
		if token != nil && slices.ContainsFunc(a.staged, func(e Effect) bool { return e.Message < n && e.endsTimer() && string(e.Topic) == string(token) }) {
			return true
		}
	}
	return false
}

// send sends or schedules a message that m caused.
func (a *Applier) send(m *functions.Message, op *Effect, eventTime int64) {
	out := functions.Message{
		Target: op.target, Sender: m.Target, Kind: functions.KindSend, Time: eventTime,
		Key: op.Key, SenderKey: m.Key, Value: op.Value,
	}
	if user := causedBy(m); len(op.Ext)+len(op.Type)+len(op.handler)+len(op.Link) > 0 || user != functions.NoUser {
		a.ext = user.Append(appendSentExt(a.ext[:0], op))
		out.Ext = a.ext
	}
	if a.Scope.Plan.Functions[op.target].Workflow != nil {
		a.ext = a.appendWriter(a.ext[:len(out.Ext)], m)
		out.Ext = a.ext
	}
	if a.Scope.Loading && op.Kind == abi.Send {
		a.inheritLoad(m, &out)
	}
	if a.Tracer != nil {
		out.Ext = a.Tracer.Sent(m, out.Ext)
	}
	a.Scope.Load.Sent(load.Function(m.Target), load.Function(op.target), 1)
	if m.Kind == functions.KindRequest {
		a.noteLateOutput(m, &out, op)
	}
	if op.Kind != abi.Send {
		if op.Kind != abi.At && op.Delay > 0 && op.Delay <= timers.NapMillis {
			out.Ext = a.Scope.CatchUp.Inherit(out.Ext, m.Ext)
		}
		a.delay(&out, &op.Op)
		return
	}
	if a.Scope.Plan.HasOrdered {
		a.sendInOrder(m, &out)
		return
	}
	a.Deliver(&out)
}

// appendWriter tells a run which code has written a value as an effect of m.
func (a *Applier) appendWriter(ext []byte, m *functions.Message) []byte {
	writer := cmp.Or(a.Writer, a.Scope.Plan.Functions[m.Target].Writer)
	if writer == 0 {
		return ext
	}
	var room [8]byte
	return functions.AppendExt(ext, tags.Writer, binary.LittleEndian.AppendUint64(room[:0], writer))
}

// inheritLoad passes the mark of initial data from m to out, whose extensions are empty or a.ext.
func (a *Applier) inheritLoad(m, out *functions.Message) {
	a.ext = loading.Inherit(a.ext[:len(out.Ext)], m.Ext)
	if a.Scope.Backdates() {
		a.ext = a.Scope.FirstRun(m).Append(a.ext)
	}
	out.Ext = a.ext
}

// request makes or cancels a service call as an effect of m.
func (a *Applier) request(m *functions.Message, op *Effect) {
	if a.Output.DryRun != nil {
		a.Output.DryRun.Call(m, &op.Op)
		return
	}
	link := op.Link
	if p := a.Scope.Plan; p.HasOrdered && p.Functions[m.Target].Forwards { // results come in any order
		link = a.appendCause(slices.Clip(link), m)
	}
	a.Writes = a.Calls.Apply(a.Writes, m, &op.Op, link)
}

// emit writes an egress record that m caused.
func (a *Applier) emit(m *functions.Message, op *Effect) {
	egress := op.egress
	if a.Scope.Restored && !a.Scope.Report.Publishes && functions.Ext(m.Ext, tags.Quiet) != nil {
		if kind, err := a.Scope.Plan.Job.Egresses[egress.Index].Connector().Declaration(); err != nil || !kind.Upserts {
			return
		}
		op.Ext = functions.AppendExt(slices.Clip(op.Ext), tags.Quiet, nil)
	}
	a.Scope.Load.Sent(load.Function(m.Target), load.Egress(egress.Index), 1)
	fillRecord(egress, &a.record, &op.Op)
	if a.Output.DryRun != nil {
		a.Output.DryRun.Emit(m, &a.record)
		return
	}
	a.record.Time, a.record.Source, a.record.Invocation = recordTime(op.Ext, a.Scope.Now), 0, 0
	if egress.Shared {
		a.record.Source, a.record.Invocation = max(uint32(functions.Hash(m.Key)), 1), a.invocation
	}
	if a.Tracer != nil {
		a.Tracer.Emitted(m, egress.Delivery, &a.record, a.Scope.Plan.Clusters[egress.Cluster].Egress)
	}
	a.Output.Emit(egress.Cluster, egress.Delivery, &a.record)
}

// Deliver routes a message to the task that owns its key.
func (a *Applier) Deliver(m *functions.Message) {
	if a.Exchange.Route(m) {
		a.Scope.Expose() // the receiver may make it visible outside
	}
}

// delay stores a message in its sender's key group until it is due.
func (a *Applier) delay(m *functions.Message, op *abi.Op) {
	d := timers.Delayed{Message: *m, Due: a.Scope.Now + op.Delay, Token: op.Topic}
	if op.Kind == abi.At {
		d.Event, d.Due, d.Message.Time = true, op.Delay, op.Delay
	} else if a.Scope.Secret != nil && functions.Ext(m.Ext, tags.Origin) != nil {
		d.Message.Ext = inputlog.AppendDelay(slices.Clip(m.Ext), op.Delay)
	}
	entry := a.Timers.Schedule(a.Scope.GroupOf(m.SenderKey), &d)
	a.Writes = append(a.Writes, entry)
	if a.Scope.CatchUp.Active && !d.Event {
		a.Timers.Recent.Add(&entry, a.Scope.Now, d.Due, a.Scope.CatchUp.Awaits(m.Ext))
	}
	a.Timers.Paused().Exempt(m.SenderKey, &entry, d.Due)
	if a.Unnamed != nil && len(d.Token) == 0 {
		a.Unnamed[string(functions.Ext(m.Ext, tags.Origin))] = string(entry.Key)
	}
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
func appendSentExt(ext []byte, op *Effect) []byte {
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
	return append(ext, op.Link...)
}

// causedBy returns the end user whose request led to m. It does not search the extensions of records.
func causedBy(m *functions.Message) functions.User {
	if m.Kind == functions.KindIngress {
		return functions.NoUser
	}
	return functions.UserOf(m.Ext)
}
