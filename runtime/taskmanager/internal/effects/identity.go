package effects

import (
	"bytes"
	"encoding/base32"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/sdk/abi"
)

// identify adds what a message or a call inherits from m to its link, which is then valid until the
// next call.
func (a *Applier) identify(m *functions.Message, op *Effect) {
	calls, delayed := op.Kind == abi.Request && !outbound.IsCancel(&op.Op), op.Kind == abi.Later || op.Kind == abi.At
	if !calls && !delayed && op.Kind != abi.Send {
		return
	}
	link := append(a.identified[:0], op.Link...)
	if delayed {
		link = identity.InheritEra(link, m.Ext)
	} else {
		link = identity.Inherit(link, m.Ext)
	}
	if !calls && op.Kind != abi.At {
		link = a.InheritSent(link, m)
	}
	to := op.Key
	if calls {
		to = m.Key
	}
	link = a.AppendTrail(link, m, to, delayed)
	switch {
	case a.Scope.Plan.Functions[m.Target].Workflow != nil: // a step's identity comes from its run
	case calls:
		cause := a.Scope.Invocation(m)
		key := a.ordinals.Next(cause.With("call", requestParts(&op.Op)...)).Sign(a.Scope.Secret)
		link = functions.AppendExt(link, functions.TagIdempotency, base32.StdEncoding.AppendEncode(nil, key)[:26])
		link = a.ordinals.Next(cause.With("result", op.Target, op.Topic)).Append(link)
	default:
		to := a.Scope.Plan.Functions[op.target].NameBytes
		link = a.ordinals.Next(a.Scope.Invocation(m).With("send", []byte{byte(op.Kind)}, to, op.handler, op.Key)).Append(link)
	}
	a.identified, op.Link = link, link
}

// InheritSent appends the stamp of an effect of m, if the job needs it; see inputlog.SentIn.
func (a *Applier) InheritSent(ext []byte, m *functions.Message) []byte {
	if !a.Scope.Plan.TimesRuns {
		return ext
	}
	return inputlog.AppendSent(ext, inputlog.SentIn(m.Ext))
}

// AppendTrail appends the identity.Trail of an effect of m that goes to a key. A job that keeps its input
// always has trails, because any pending call can be in a restore point. But they pass through timers
// only while calls are held, so that a chain of timers does not store other keys forever.
func (a *Applier) AppendTrail(ext []byte, m *functions.Message, to []byte, delayed bool) []byte {
	s, job := a.Scope, a.Scope.Plan.Job
	if len(job.Services) == 0 || !s.Report.Holds(s.Now-identity.Waited(m.Ext)) && (delayed || !job.RestorePoints.KeepInput) {
		return ext
	}
	trail := identity.TrailIn(m.Ext)
	if !bytes.Equal(to, m.Key) {
		trail = trail.Through(a.trail, m.Target, m.Key)
		a.trail = trail
	}
	return trail.Append(ext)
}

// requestParts returns what a service receives. The order of the headers means nothing.
func requestParts(op *abi.Op) (parts [][]byte) {
	for name, value := range functions.HTTPHeaders(op.Ext) {
		parts = append(parts, slices.Concat(bytes.ToLower(name), []byte(":"), value))
	}
	slices.SortFunc(parts, bytes.Compare)
	return append(parts, op.Target, op.Type, op.Key, op.Value)
}
