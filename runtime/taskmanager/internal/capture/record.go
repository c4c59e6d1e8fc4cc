package capture

import (
	"bytes"
	"cmp"
	"log/slog"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

const (
	// maxPayloadBytes is where a value is truncated.
	maxPayloadBytes = 4 << 10
	// sectionBytes limits each of an invocation's states, effects and logs, counting itemBytes of
	// overhead per item.
	sectionBytes = 32 << 10
	itemBytes    = 256

	failedText = "the function failed"
)

// Record collects one invocation while it runs. It copies everything that it keeps.
type Record struct {
	scope      *scope.Scope
	state      statestore.Backend
	function   *plan.Function
	key        []byte
	invocation wire.Invocation

	bytes                             int
	stateBytes, effectBytes, logBytes int
	hasStates                         bool
	isResponse                        bool // the message brings the result of a service call

	history *forHistory // nil unless the key's history gets the record
}

// Begin starts the record of m. batch is the number of messages in a remote call, and otherwise 0.
func Begin(s *scope.Scope, state statestore.Backend, m *functions.Message, batch int) *Record {
	r := &Record{scope: s, state: state, function: &s.Plan.Functions[m.Target], key: m.Key, bytes: 2 * itemBytes}
	r.invocation = wire.Invocation{
		KeyAddress: *r.address(m.Target, m.Key), Time: time.Now(), Handler: r.text(abi.PseudoHeader(m.Ext, abi.HeaderHandler)),
		Source: sources[m.Kind], Origin: r.text([]byte(output.Origin(m.Ext))), EventTime: timeOf(m.Time),
		Attempt: int(m.Attempts) + 1, Batch: batch, Input: *r.payload(m.Value),
		States: []wire.StateChange{}, Effects: []wire.Effect{}, Logs: []wire.InvocationLog{},
	}
	if m.Sender != functions.NoSender {
		r.invocation.Sender = r.address(m.Sender, m.SenderKey)
	}
	r.isResponse = m.Kind == functions.KindSend && abi.PseudoHeader(m.Ext, abi.HeaderStatus) != nil
	r.Covers(m)
	return r
}

// Covers notes that the record includes the outcome of m. If the job omits that request, the record
// is redacted.
func (r *Record) Covers(m *functions.Message) {
	if r.scope.Plan.Omits(m) != "" {
		r.invocation.Redacted = true
	}
}

// Invocation returns the finished record. If that is redacted, it has only the names of states and
// the kinds and receivers of effects, because any other text may be a copy of the request.
func (r *Record) Invocation() wire.Invocation {
	in := r.invocation
	if !in.Redacted {
		return in
	}
	in.Input, in.States, in.Effects, in.Logs = wire.Payload{}, []wire.StateChange{}, []wire.Effect{}, []wire.InvocationLog{}
	for _, s := range r.invocation.States {
		in.States = append(in.States, wire.StateChange{Name: s.Name, Type: s.Type, Changed: s.Changed})
	}
	for _, e := range r.invocation.Effects {
		in.Effects = append(in.Effects, wire.Effect{Kind: e.Kind, To: e.To, Target: e.Target, Due: e.Due, Status: e.Status})
	}
	if in.Error != "" {
		in.Error = failedText
	}
	return in
}

var sources = map[functions.Kind]string{
	functions.KindSend: "function", functions.KindIngress: "ingress", functions.KindRequest: "http", functions.KindMigrate: "migration",
}

var effectKinds = map[abi.OpKind]string{
	abi.Send: "send", abi.Later: "timer", abi.At: "event-timer", abi.Cancel: "cancel", abi.Egress: "egress",
	abi.Reply: "reply", abi.Respond: "reply", abi.Request: "call", abi.Hold: "hold", abi.Complete: "complete",
}

// Effect records a validated op, with the receiver or egress that it was resolved to.
func (r *Record) Effect(op *abi.Op, receiver uint16, handler []byte, egress *plan.Egress) {
	kind, visible := effectKinds[op.Kind]
	if !visible || (kind == "reply" || kind == "hold") && r.invocation.Source != "http" { // only a request gets a reply
		return
	}
	r.item(&r.effectBytes, func() {
		e := wire.Effect{Kind: kind}
		switch op.Kind {
		case abi.Send, abi.Later, abi.At:
			e.To, e.Target, e.Token = r.address(receiver, op.Key), r.text(handler), r.text(op.Topic)
		case abi.Egress:
			if e.Target, e.Topic = egress.ID, cmp.Or(r.text(op.Topic), string(egress.Topic)); !op.NoKey {
				e.Key = r.payload(op.Key)
			}
		case abi.Request:
			e.Target, e.Key = r.text(op.Target), r.payload(bytes.Join([][]byte{op.Type, op.Key}, []byte(" ")))
			if abi.PseudoHeader(op.Ext, abi.HeaderCancel) != nil {
				e.Key = r.payload(append([]byte("cancel "), abi.PseudoHeader(op.Ext, abi.HeaderTag)...))
			}
		default:
			e.Token = r.text(op.Topic)
		}
		switch op.Kind {
		case abi.Later:
			e.Due = timeOf(r.scope.Now + op.Delay)
		case abi.At:
			e.Due = timeOf(op.Delay)
		case abi.Reply, abi.Respond, abi.Complete:
			e.Status, _ = strconv.Atoi(cmp.Or(string(abi.PseudoHeader(op.Ext, abi.HeaderStatus)), "200"))
		}
		if !op.NoValue && op.Kind != abi.Cancel && op.Kind != abi.Hold {
			e.Value = r.payload(op.Value)
		}
		r.invocation.Effects = append(r.invocation.Effects, e)
	})
}

// Log records a line of the job's log.
func (r *Record) Log(level int, line []byte) {
	r.item(&r.logBytes, func() {
		c, text := abi.CutLogContext(string(line))
		r.invocation.Logs = append(r.invocation.Logs, wire.InvocationLog{
			Level: strings.ToLower(slog.Level(level).String()), Text: r.text([]byte(text)), Source: r.text([]byte(c.Source)),
		})
	})
}

// Failed records why the invocation failed. r may be nil.
func (r *Record) Failed(cause string) {
	if r != nil {
		r.invocation.Error = cmp.Or(r.text([]byte(cause)), failedText)
	}
}

// item calls add and charges what it copies to a section, unless that is full.
func (r *Record) item(section *int, add func()) {
	if *section >= sectionBytes {
		r.invocation.Omitted++
		return
	}
	before := r.bytes
	r.bytes += itemBytes
	add()
	*section += r.bytes - before
}

func (r *Record) address(function uint16, key []byte) *wire.KeyAddress {
	a := wire.NewKeyAddress(r.scope.Plan.Functions[function].Name, key)
	r.bytes += len(a.Function) + len(a.Key) + len(a.KeyBytes)
	return &a
}

func (r *Record) text(b []byte) string {
	kept := head(b)
	r.bytes += len(kept)
	if r.history != nil && len(kept) < len(b) {
		r.history.shortened = true
	}
	return string(kept)
}

func (r *Record) payload(value []byte) *wire.Payload {
	kept := head(value)
	r.bytes += len(kept)
	p := &wire.Payload{Size: len(value), Truncated: len(kept) < len(value)}
	if utf8.Valid(kept) && bytes.IndexByte(kept, 0) < 0 {
		p.Text = string(kept)
	} else {
		p.Bytes = bytes.Clone(kept)
	}
	return p
}

// head truncates b to maxPayloadBytes without splitting a character.
func head(b []byte) []byte {
	n := min(len(b), maxPayloadBytes)
	for n < len(b) && n > maxPayloadBytes-utf8.UTFMax && !utf8.RuneStart(b[n]) {
		n--
	}
	return b[:n]
}

// timeOf clamps Unix milliseconds to the years that JSON can hold. Producers choose timestamps.
func timeOf(millis int64) time.Time {
	return time.UnixMilli(min(max(millis, 0), functions.EndOfTime)).UTC()
}
