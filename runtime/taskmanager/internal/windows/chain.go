package windows

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Chains applies the rules of window.Mark in a task. The facts that outlast a message are in
// Scope.Chains, and so commit with the work that they describe.
type Chains struct{ Scope *scope.Scope }

// MarkOf returns the mark of a message.
func (c Chains) MarkOf(m *functions.Message) window.Mark {
	if len(m.Ext) == 0 || m.Kind == functions.KindIngress {
		return window.Mark{}
	}
	mark := window.ParseMark(functions.Ext(m.Ext, functions.TagFiring))
	if int(max(mark.From, mark.By)) >= len(c.Scope.Plan.Functions) { // a dead letter may have been edited
		return window.Mark{}
	}
	return mark
}

// Inherited returns the mark that the invocation for a message passes on. A mark ends at a window.
func (c Chains) Inherited(m *functions.Message) window.Mark {
	mark := c.MarkOf(m)
	if mark.Stage != window.Unmarked && c.Scope.Plan.Functions[m.Target].Windows != nil && (AddsToPane(m) || hasHandler(m, abi.HandlerLate)) {
		return window.Mark{}
	}
	return mark
}

// AppendMark appends the extension for a mark, if there is one.
func AppendMark(ext []byte, mark window.Mark) []byte {
	if mark.Stage == window.Unmarked {
		return ext
	}
	var room [window.MarkBytes]byte
	return functions.AppendExt(ext, functions.TagFiring, mark.Append(room[:0]))
}

// Decide is window.Mark.Decide with the task's record of tainted functions.
func (c Chains) Decide(mark window.Mark, in window.Invocation) (window.Verdict, error) {
	if mark.Stage == window.Pass || mark.Stage == window.Result {
		in.Tainted = c.has(checkpoint.ChainTainted, mark.From, c.name(in.Function))
	}
	v, err := mark.Decide(in)
	if v.Taints {
		c.note(checkpoint.ChainTainted, mark.From, c.name(in.Function))
	}
	return v, err
}

// Feed records that function by has a message with this mark for the window function to. Both then
// wait for the final pass, if there will be one.
func (c Chains) Feed(mark window.Mark, by, to uint16) {
	s := c.Scope
	spec := s.Plan.Functions[mark.From].Windows
	if mark.Stage != window.PassPreview && mark.Stage != window.Pass || spec == nil || spec.Lateness == 0 {
		return
	}
	for _, id := range [...]uint16{by, to} {
		if id == to || id != mark.From && s.Plan.Functions[id].EventTime != nil {
			s.Chains = s.Chains.With(checkpoint.Chain{
				Kind: checkpoint.ChainWaits, From: c.name(mark.From), To: c.name(id), Lag: window.Lag(spec), Until: s.Watermark(mark.From) + window.Lag(spec),
			})
		}
	}
}

// EnterWorkflow records a message for a workflow. A run combines its inputs, and cannot pass their
// marks on.
func (c Chains) EnterWorkflow(m *functions.Message) {
	if mark := c.MarkOf(m); mark.Stage.Previews() || mark.Stage == window.Repeated || mark.Obstacle != window.NoObstacle && mark.Obstacle < window.ByEdition1 {
		c.note(checkpoint.ChainTainted, mark.From, c.name(m.Target))
	}
}

// LeaveWorkflow returns the mark for the messages of a workflow.
func (c Chains) LeaveWorkflow(workflow uint16) window.Mark {
	p := c.Scope.Plan
	for _, r := range c.Scope.Chains {
		if r.Kind != checkpoint.ChainTainted || r.Program != p.Program || r.To != c.name(workflow) {
			continue
		}
		from := p.IDs[r.From]
		if f := &p.Functions[from]; f.Windows != nil && !f.Edition.CountsFiringsOnce() {
			return window.MarkOf(from, f.Windows, false, &window.Firing{Start: c.Scope.Watermark(from), Timing: window.Late})
		}
		return window.Mark{Stage: window.Final, From: from}.Obstructed(window.ByWorkflow, workflow)
	}
	return window.Mark{}
}

// failed records a failure, and reports whether to ignore it. The failure of a final pass matters only
// if the pass may lead to a window. last says that the message would become a dead letter.
func (c Chains) failed(m *functions.Message, last bool) (ignore bool) {
	mark := c.Inherited(m)
	if mark.Stage == window.PassPreview && last {
		c.note(checkpoint.ChainFailed, mark.From, "")
	}
	if mark.Stage != window.Pass || m.Kind != functions.KindSend {
		return false
	}
	feeds := slices.ContainsFunc(c.Scope.Chains.Of(checkpoint.ChainWaits, c.name(mark.From)), func(r checkpoint.Chain) bool { return r.To != "" })
	return !feeds && !c.has(checkpoint.ChainFailed, mark.From, "")
}

func (c Chains) name(function uint16) string { return c.Scope.Plan.Functions[function].FullName }

// note adds a record that applies until the job's modules change.
func (c Chains) note(kind checkpoint.ChainKind, from uint16, to string) {
	s := c.Scope
	s.Chains = s.Chains.With(checkpoint.Chain{Kind: kind, From: c.name(from), To: to, Until: int64(s.Plan.Version), Program: s.Plan.Program})
}

func (c Chains) has(kind checkpoint.ChainKind, from uint16, to string) bool {
	return slices.ContainsFunc(c.Scope.Chains.Of(kind, c.name(from)), func(r checkpoint.Chain) bool {
		return r.To == to && r.Program == c.Scope.Plan.Program
	})
}

// added records that a window adds a firing of edition 1.
func (c Chains) added(mark window.Mark) {
	c.Scope.Chains = c.Scope.Chains.With(checkpoint.Chain{Kind: checkpoint.ChainAdded, From: c.name(mark.From), Until: mark.Start})
}

// refusal returns the cause for a message whose mark has an obstacle.
func (c Chains) refusal(mark window.Mark, to uint16) string {
	return mark.Refusal(c.name(mark.From), c.name(mark.By), c.name(to))
}

// firingMark returns the mark for a message to the fire handler, and whether that message is needed.
//
// A window keeps the edition in which it closed, so that a change of edition neither repeats nor
// loses a result. The exception is a late firing after a move to edition 2, which is refused.
func (c Chains) firingMark(id uint16, f *window.Firing) (mark window.Mark, needed bool) {
	function := &c.Scope.Plan.Functions[id]
	spec, once := function.Windows, function.Edition.CountsFiringsOnce()
	closedOnce := c.closedInEdition2(id, f.End)
	mark = window.MarkOf(id, spec, closedOnce || once && f.Timing != window.OnTime, f)
	alone := c.Scope.Plan.WindowFunctions == 1
	switch {
	case f.Timing == window.Cleanup && (alone || !closedOnce):
		return mark, false
	case alone && mark.Stage == window.PassPreview:
		return mark.Obstructed(window.ByItself, id), true
	case f.Timing == window.Early, !once && !closedOnce:
		return mark, true
	case !closedOnce && f.Timing == window.OnTime && spec.Early == 0 && spec.Kind != abi.WindowSession:
		return mark, true // it was due before the move, and is the window's first firing
	}
	if once && (spec.Lateness > 0 && !c.closedInEdition2(id, firstEnd(spec, f)) || c.addedInEdition1(id, f)) {
		mark.Stage, mark.From = max(mark.Stage, window.Repeatable), id
		mark = mark.Obstructed(window.ByEdition1, id)
	}
	return c.checkLateness(mark, f), true
}

// finalMark returns the mark for a call of the final callback.
func (c Chains) finalMark(id uint16, f *window.Firing) window.Mark {
	mark := c.checkLateness(window.Mark{Stage: window.Final, From: id, Start: f.Start}, f)
	if c.addedInEdition1(id, f) {
		return mark.Obstructed(window.ByEdition1, id)
	}
	return mark
}

// firstEnd returns the lowest end that a window can have had, because a session grows.
func firstEnd(spec *abi.Windows, f *window.Firing) int64 {
	if spec.Kind == abi.WindowSession {
		return f.Start + spec.Size
	}
	return f.End
}

// closedInEdition2 reports whether the window with this end has closed in edition 2, or will.
func (c Chains) closedInEdition2(id uint16, end int64) bool {
	f := &c.Scope.Plan.Functions[id]
	changes := c.Scope.Chains.Of(checkpoint.ChainEdition, f.FullName)
	if len(changes) == 0 || !f.Windows.EventTime() {
		return f.Edition.CountsFiringsOnce()
	}
	for _, r := range slices.Backward(changes) {
		if r.Until < end-1+f.Windows.Delay() || r.Until >= functions.EndOfTime { // after which watermarks restart
			return r.Number%2 == 1
		}
	}
	return false
}

// addedInEdition1 reports whether another window may have added a firing of this one in edition 1.
func (c Chains) addedInEdition1(id uint16, f *window.Firing) bool {
	s, name := c.Scope, c.name(id)
	if added := s.Chains.Of(checkpoint.ChainAdded, name); len(added) > 0 && f.Start <= added[0].Until {
		return true
	}
	changes, spec := s.Chains.Of(checkpoint.ChainEdition, name), s.Plan.Functions[id].Windows
	if len(changes) == 0 || changes[0].Until <= 0 || changes[0].Until >= functions.EndOfTime {
		return false
	}
	// Up to this watermark, the job ran on a release that kept no records.
	unknown, ahead := changes[0].Until, int64(0)
	for i := range s.Plan.Job.Ingresses {
		ahead = max(ahead, s.Plan.Job.Ingresses[i].Watermark.OutOfOrderness.Milliseconds())
	}
	return spec.Lateness > 0 && firstEnd(spec, f)-1+spec.Delay() <= unknown || spec.Early > 0 && f.Start <= unknown+ahead+1
}

// checkLateness obstructs the final result of a window that shares panes with others, if a change of
// the allowed lateness has left it with only some of them.
func (c Chains) checkLateness(mark window.Mark, f *window.Firing) window.Mark {
	spec, name := c.Scope.Plan.Functions[mark.From].Windows, c.name(mark.From)
	if f.Timing != window.Cleanup || !window.Overlaps(spec) {
		return mark
	}
	for _, r := range c.Scope.Chains.Of(checkpoint.ChainWaits, name) {
		if r.Lag > window.Lag(spec) && f.End-1+r.Lag <= r.Until {
			return mark.Obstructed(window.ByLateness, mark.From)
		}
	}
	for _, r := range c.Scope.Chains.Of(checkpoint.ChainExpired, name) {
		if r.Lag < window.Lag(spec) && f.End-1+r.Lag <= r.Until && r.Until < functions.EndOfTime {
			return mark.Obstructed(window.ByReopening, mark.From)
		}
	}
	return mark
}

// lateAdvice explains why a message is late if it is the result of another window.
func (c Chains) lateAdvice(m *functions.Message) string {
	mark := c.MarkOf(m)
	if mark.Stage == window.Unmarked {
		return ""
	}
	stage := func(id uint16) int {
		return slices.IndexFunc(c.Scope.Plan.EventTime, func(s plan.Stage) bool { return slices.Contains(s.Functions, id) })
	}
	advice := "; it is a result of " + c.name(mark.From)
	if stage(mark.From) >= stage(m.Target) {
		return advice + ", and a window cannot wait for itself or for one that is registered later; send it to a separate window function that is registered after that one"
	}
	return advice + ", which came after the wait for that window; give " + c.name(m.Target) + " more allowed lateness or a late callback, and redrive it"
}
