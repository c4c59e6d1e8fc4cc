package ingress

import (
	secure "crypto/rand"
	"math/rand/v2"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
)

const (
	originBytes = 16
	// progressMillis is the longest period of a task's inputlog.Progress.
	progressMillis = roundMillis / 4
)

// keeper adds the task's input to the input log.
type keeper struct {
	random *rand.ChaCha8
	entry  inputlog.Entry    // scratch
	read   []router.Position // the partitions that have advanced since the last entry

	firstRead, lastRead int64 // by keptNow
	now                 int64
}

func (k *keeper) identify(id []byte) {
	if k.random == nil {
		var seed [32]byte
		_, _ = secure.Read(seed[:]) // never fails
		k.random = rand.NewChaCha8(seed)
	}
	_, _ = k.random.Read(id)
}

func (rd *Reader) keeps() bool {
	return rd.scope.Plan.Job.RestorePoints.KeepInput && rd.scope.Plan.Shadow == nil
}

// kindOf returns how a message from the gateway is kept, or 0 if it changes nothing.
func (rd *Reader) kindOf(m *functions.Message) inputlog.Kind {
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
	if rd.scope.Plan.Functions[m.Target].HasRuns && kind == inputlog.Request {
		switch string(abi.PseudoHeader(m.Ext, abi.HeaderHandler)) {
		case functions.WorkflowResult, functions.WorkflowStatus:
			return 0
		case functions.WorkflowResume:
			return inputlog.Command
		}
	}
	return kind
}

// KeepRequest keeps a message that the task accepts from the gateway, and gives it its identity.
func (rd *Reader) KeepRequest(m *functions.Message) {
	if !rd.keeps() {
		return
	}
	switch kind, e := rd.kindOf(m), &rd.keeper.entry; kind {
	case 0:
	case inputlog.Command:
		rd.output.Input.Add(&inputlog.Entry{Kind: kind})
		rd.output.Input.Note(m, inputlog.Finished) // a redrive
	default:
		var id [originBytes]byte
		rd.keeper.identify(id[:])
		m.Ext = functions.AppendExt(m.Ext, tags.Origin, id[:])
		e.Kind, e.Flags, e.Source = kind, 0, nil
		e.SetRequest(m)
		rd.keep(e)
	}
}

// keepFetch keeps the records of a schedule or of a source that is read once, and notes how far any
// other has been read.
func (rd *Reader) keepFetch(in *Source, fetch *router.Fetch) {
	k := &rd.keeper
	if !rd.keeps() {
		return
	}
	identity := in.identity
	if in.scheduled {
		identity = in.topicIdentity(fetch)
	}
	if identity == nil {
		if len(k.read) == 0 || rd.scope.Now-k.firstRead >= progressMillis {
			rd.KeepProgress()
			k.firstRead = rd.keptNow()
		}
		k.lastRead = rd.keptNow()
		k.read = append(slices.DeleteFunc(k.read, func(p router.Position) bool { return p.Partition == fetch.Partition }), fetch.Next)
		return
	}
	targets := targetsOf(&in.routes[fetch.Topic])
	k.entry.Source = []byte(in.spec.ID)
	for i := range fetch.Rejected {
		k.entry.SetRecord(&fetch.Rejected[i], identity, targets)
		rd.keep(&k.entry)
	}
	for i := range fetch.Records {
		k.entry.SetRecord(&router.Rejected{Record: fetch.Records[i]}, identity, targets)
		rd.keep(&k.entry)
	}
}

// keepTimer keeps the place of a timer among the input. Windows compare their timers with the clock.
func (rd *Reader) keepTimer(name []byte, d *delayed.Entry) {
	if functions.Ext(d.Message.Ext, tags.WindowTimer) == nil {
		rd.keeper.entry.SetTimer(name, d)
		rd.keep(&rd.keeper.entry)
	}
}

// keepResult keeps the end of a call. A replay keeps only one that changes what the log says.
func (rd *Reader) keepResult(e *inputlog.Entry, needed bool) {
	if !rd.kept.readsAgain() || needed {
		rd.keep(e)
	}
}

// keptNow returns the time for an entry. It never decreases, because a replay sorts by it.
func (rd *Reader) keptNow() int64 {
	rd.keeper.now = max(rd.keeper.now, rd.scope.Now)
	return rd.keeper.now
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
func (rd *Reader) KeepProgress() {
	k := &rd.keeper
	if len(k.read) == 0 {
		return
	}
	e := inputlog.Entry{Kind: inputlog.Progress, Accepted: k.firstRead, Message: functions.Message{Time: k.lastRead}}
	for _, p := range k.read {
		e.After = inputlog.AppendOffset(e.After, p.Partition, p.Offset)
	}
	k.read = k.read[:0]
	rd.output.Input.Add(&e)
}

// keep adds an entry together with what preceded it, so that a replay can wait for the same.
func (rd *Reader) keep(e *inputlog.Entry) {
	rd.KeepProgress()
	e.Accepted = rd.keptNow()
	e.Flags |= inputlog.Idle.If(!rd.calls.Awaits(e.Message.Key))
	rd.output.Input.Add(e)
	e.Message = functions.Message{Ext: e.Message.Ext} // it must not retain a large body
	rd.scope.Changed()
}
