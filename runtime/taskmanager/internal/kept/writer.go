// Package kept writes a task's input to the input log, and replays that log after a restore. Package
// inputlog has the format. Everything here belongs to the task's goroutine.
package kept

import (
	secure "crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"math/rand/v2"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/eventtime"
	"github.com/weir-run/weir/runtime/taskmanager/internal/executor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
)

const (
	// OriginBytes is the size of the identity in tags.Origin.
	OriginBytes = 16
	// progressMillis is the longest period of a task's inputlog.Progress.
	progressMillis = inputlog.RoundMillis / 4
)

// components are the parts of a task that kept input involves.
type components struct {
	effects.Task
	Executor *executor.Executor
	Clock    *eventtime.Clock
}

// Writer adds the task's input to the input log. It does nothing unless the job keeps its input.
type Writer struct {
	components
	replay *Replayer
	random *rand.ChaCha8
	entry  inputlog.Entry    // scratch
	read   []router.Position // the partitions that have advanced since the last entry
	basis  timeBasis

	firstRead, lastRead int64 // by keptNow
	readLate            bool  // the last read was part of a catch-up
	now                 int64
	watermark           int64 // the last one in the log
}

// New returns a task's Writer, and its Replayer, which is idle until Start.
func New(x *executor.Executor, clock *eventtime.Clock) (*Writer, *Replayer) {
	t := components{x.Task, x, clock}
	w := &Writer{components: t, watermark: functions.NoWatermark, replay: &Replayer{components: t, watermark: functions.NoWatermark}}
	if w.Keeps() {
		t.Executor.Fired, t.Calls.Ended = w.keepTimer, w.keepResult
	}
	return w, w.replay
}

// Identify fills id with a new identity.
func (w *Writer) Identify(id []byte) {
	if w.random == nil {
		var seed [32]byte
		_, _ = secure.Read(seed[:]) // never fails
		w.random = rand.NewChaCha8(seed)
	}
	_, _ = w.random.Read(id)
}

// Keeps reports whether the task has an input log.
func (w *Writer) Keeps() bool {
	return w.Scope.Plan.Job.RestorePoints.KeepInput && w.Scope.Plan.Shadow == nil
}

// KeepsRequest reports whether m is a request for the input log.
func (w *Writer) KeepsRequest(m *functions.Message) bool {
	return w.Keeps() && w.kindOf(m) == inputlog.Request
}

// kindOf returns how a message from the gateway is kept, or 0 if it changes nothing.
func (w *Writer) kindOf(m *functions.Message) inputlog.Kind {
	kind := inputlog.Request
	for tag := range functions.Exts(m.Ext) {
		switch tag {
		case tags.Replayed, tags.ReadOnly:
			return 0
		case tags.Release, tags.Refused:
			kind = inputlog.Notice
		case tags.Redrive, tags.Repair, tags.Edit, tags.Erase: // they repair a state that the replay does not have
			return inputlog.Command
		}
	}
	if m.Kind != functions.KindRequest {
		return 0
	}
	if w.Scope.Plan.Functions[m.Target].HasRuns && kind == inputlog.Request {
		switch string(abi.PseudoHeader(m.Ext, abi.HeaderHandler)) {
		case functions.WorkflowResult, functions.WorkflowStatus:
			return 0
		case functions.WorkflowResume:
			return inputlog.Command
		}
	}
	return kind
}

// KeepRequest keeps a message that the task accepts from the gateway, and gives it its identity and era.
func (w *Writer) KeepRequest(m *functions.Message) {
	if w.Keeps() {
		w.keepRequest(m)
	} else if w.Scope.Secret != nil && w.kindOf(m) == inputlog.Request {
		w.identifyUnkept(m)
	}
	if identity.Waited(m.Ext) > 0 { // the calling job repeats its work after a backup
		if w.Scope.Report.OriginalGone != 0 {
			return
		}
		m.Ext = identity.Without(m.Ext, tags.Era)
	}
	if w.Scope.Era != "" && w.kindOf(m) == inputlog.Request {
		m.Ext = w.Scope.Era.Append(m.Ext)
	}
}

func (w *Writer) keepRequest(m *functions.Message) {
	switch kind, e := w.kindOf(m), &w.entry; kind {
	case 0:
	case inputlog.Command:
		w.Output.Input.Add(&inputlog.Entry{Kind: kind})
		w.Output.Input.Note(m, inputlog.Finished) // a redrive
	default:
		if kind == inputlog.Request && w.omits(m) {
			w.identifyUnkept(m)
			return
		}
		var id [OriginBytes]byte
		w.Identify(id[:])
		if kind == inputlog.Request {
			m.Ext = inputlog.AppendUnanswered(functions.AppendExt(m.Ext, tags.Origin, append(id[:], w.State.SharedID(m)...)))
		} else {
			m.Ext = functions.AppendExt(m.Ext, tags.Origin, id[:])
		}
		e.Kind, e.Flags, e.Source = kind, 0, nil
		e.SetRequest(m)
		w.keep(e)
	}
}

// identifyUnkept identifies a request that only its client can repeat.
func (w *Writer) identifyUnkept(m *functions.Message) {
	if id := w.State.SharedID(m); id != nil {
		m.Ext = functions.AppendExt(m.Ext, tags.Origin, id)
	} else if w.Scope.Plan.HasRemoteIDs { // a checkpoint may store it before it runs, and it then runs again
		m.Ext = identity.Of(m).Replace(m.Ext)
	}
}

// omits reports whether the job leaves out the request, and then keeps only the name of its handler.
func (w *Writer) omits(m *functions.Message) bool {
	item := w.Scope.Plan.Omits(m)
	if item != "" {
		w.keep(&inputlog.Entry{Kind: inputlog.Request, Flags: inputlog.Removed, Source: []byte(item)})
	}
	return item != ""
}

// KeepFetch keeps the records of a schedule or of a source that is read once, under its identity. For
// any other source, identity is nil, and KeepFetch notes how far it has been read.
func (w *Writer) KeepFetch(source string, route *plan.Route, fetch *router.Fetch, identity []byte) {
	if !w.Keeps() {
		return
	}
	if identity == nil {
		if len(w.read) == 0 || w.Scope.Now-w.firstRead >= progressMillis {
			w.KeepProgress()
			w.firstRead = w.keptNow()
		}
		w.lastRead, w.readLate = w.keptNow(), w.Scope.CatchUp.Active
		w.read = append(slices.DeleteFunc(w.read, func(p router.Position) bool { return p.Partition == fetch.Partition }), fetch.Next)
		return
	}
	targets := targetsOf(route)
	w.entry.Source = []byte(source)
	for i := range fetch.Rejected {
		w.entry.SetRecord(&fetch.Rejected[i], identity, targets)
		w.keep(&w.entry)
	}
	for i := range fetch.Records {
		w.entry.SetRecord(&router.Rejected{Record: fetch.Records[i]}, identity, targets)
		w.keep(&w.entry)
	}
}

// keepTimer keeps the place of a timer among the input. Windows compare their timers with the clock.
func (w *Writer) keepTimer(name []byte, d *delayed.Entry, at int64) {
	if functions.Ext(d.Message.Ext, tags.WindowTimer) == nil {
		w.entry.SetTimer(name, d)
		w.keepAt(&w.entry, w.keptNow()-max(w.Scope.Now-at, 0))
	}
}

// keepResult keeps the end of a call. A replay keeps only one that changes what the log says.
func (w *Writer) keepResult(e *inputlog.Entry, needed bool) {
	if !w.replay.ReadsAgain() || needed {
		w.keep(e)
	}
}

// keptNow returns the time for an entry. It never decreases, because a replay sorts by it.
func (w *Writer) keptNow() int64 {
	w.now = max(w.now, w.Scope.Now)
	return w.now
}

// targetsOf lists the functions that get a route's records under the records' keys.
func targetsOf(route *plan.Route) (targets []byte) {
	if len(route.Steps) > 0 {
		return inputlog.AppendTarget(nil, route.Steps[0], "", nil)
	}
	for i, function := range route.Targets {
		handler := ""
		if route.Handlers != nil {
			handler = route.Handlers[i]
		}
		targets = inputlog.AppendTarget(targets, function, handler, route.Key(i, nil))
	}
	return targets
}

// KeepProgress keeps how far the sources have been read. Call it before the epoch's output is sealed,
// because the next entry may be that of another task or attempt.
func (w *Writer) KeepProgress() {
	if len(w.read) == 0 {
		return
	}
	e := inputlog.Entry{Kind: inputlog.Progress, Accepted: w.firstRead, Message: functions.Message{Time: w.lastRead}}
	e.Flags = e.CatchUpFlag().If(w.readLate) | inputlog.Known.If(w.Scope.Plan.TimesRuns)
	for _, p := range w.read {
		e.After = inputlog.AppendOffset(e.After, p.Partition, p.Offset)
	}
	w.read = w.read[:0]
	w.Output.Input.Add(&e)
}

// keep adds an entry together with what preceded it, so that a replay can wait for the same.
func (w *Writer) keep(e *inputlog.Entry) { w.keepAt(e, w.keptNow()) }

// keepAt can place an entry before others of its checkpoint.
func (w *Writer) keepAt(e *inputlog.Entry, at int64) {
	w.KeepProgress()
	e.Accepted = at
	e.Flags |= inputlog.Idle.If(!w.Calls.Awaits(e.Message.Key)) | e.CatchUpFlag().If(w.Scope.CatchUp.Active)
	w.Output.Input.Add(e)
	e.Message = functions.Message{Ext: e.Message.Ext} // it must not retain a large body
	w.Scope.Changed()
}

// timeBasis caches a hash of what decides the event times. The watermarks of another basis are not
// replayed, because they may be what the restore undoes.
type timeBasis struct {
	plan *plan.Plan
	hash []byte
}

func (b *timeBasis) of(p *plan.Plan) []byte {
	if job := p.Job; b.plan != p {
		text, _ := json.Marshal(job.Ingresses) // the job has arrived as JSON
		if slices.ContainsFunc(p.Functions, func(f plan.Function) bool { return f.Step }) {
			for i := range job.Modules {
				text = append(text, job.Modules[i].Digest...)
			}
		}
		sum := sha256.Sum256(text)
		b.plan, b.hash = p, sum[:8]
	}
	return b.hash
}

// KeepWatermark keeps the job's watermark. Call it before event-time timers fire. Watermarks depend on
// when partitions were idle, so a replay cannot derive them from the records.
func (w *Writer) KeepWatermark() {
	if !w.Keeps() || !w.Clock.Enabled() {
		return
	}
	if at := w.Clock.Input(); at != w.watermark && at != functions.EndOfTime {
		w.watermark = at
		w.keep(&inputlog.Entry{Kind: inputlog.Watermark, Message: functions.Message{Time: at, Value: w.basis.of(w.Scope.Plan)}})
	}
}
