package firings

import (
	"fmt"
	"math"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// This file records what previews have changed, and accounts for the final results that do not reach
// a window because of that. Such a result becomes a probe or, if its way is known, a report: a message
// with an obstacle, which the window turns into a dead letter.

// maxTaintedKeys limits the keys that a task records for one function, because every checkpoint has
// the records. Beyond it, all keys count as tainted.
const maxTaintedKeys = 64

// Decide is window.Mark.Decide with the task's record of tainted keys.
func (c Chains) Decide(m *functions.Message, mark window.Mark, in window.Invocation) (window.Verdict, error) {
	in.Tainted = (mark.Stage == window.Pass || mark.Stage == window.Result) && c.tainted(mark, m)
	v, err := mark.Decide(in)
	// A preview extends a taint of the current modules to its window, which a deployment may find open.
	if v.Taints || mark.Stage.Previews() && c.tainted(window.Mark{From: mark.From, Start: math.MaxInt64}, m) {
		c.taint(mark, m)
	}
	return v, err
}

func keyNumber(key []byte) int { return int(functions.Hash(key)>>34) + 1 }

func (c Chains) taint(mark window.Mark, m *functions.Message) {
	p, to, key := c.Scope.Plan, c.name(m.Target), keyNumber(m.Key)
	keys, listed := 0, false
	for _, r := range c.Scope.Chains.Of(checkpoint.ChainTainted, c.name(mark.From)) {
		if r.To == to {
			keys, listed = keys+1, listed || r.Number == key
		}
	}
	shares := slices.ContainsFunc(p.Functions[m.Target].Collections, func(s plan.Collection) bool { return p.Shared(s.State) })
	if shares || p.WindowFunctions == 1 || keys >= maxTaintedKeys && !listed {
		key = 0
	}
	c.note(mark, checkpoint.Chain{Kind: checkpoint.ChainTainted, To: to, Number: key})
}

// tainted reports whether previews have changed the state at the address of m.
func (c Chains) tainted(mark window.Mark, m *functions.Message) bool {
	to := c.name(m.Target)
	return c.find(checkpoint.ChainTainted, mark, to, 0) != nil || c.find(checkpoint.ChainTainted, mark, to, keyNumber(m.Key)) != nil
}

// previewed reports whether previews of the mark's window may have changed any state.
func (c Chains) previewed(mark window.Mark) bool {
	return slices.ContainsFunc(c.Scope.Chains.Of(checkpoint.ChainTainted, c.name(mark.From)), func(r checkpoint.Chain) bool {
		return mark.Start <= r.Start
	})
}

// Blank reports whether m belongs to a probe that must not see the state of its address.
func (c Chains) Blank(m *functions.Message) bool {
	mark := c.Inherited(m)
	return mark.Obstacle == window.ByProbe && c.tainted(mark, m)
}

// Account returns the probe or report for an invocation that may have kept a final result from a
// window, or nil.
func (c Chains) Account(m *functions.Message, v window.Verdict) *functions.Message {
	if !v.Probes {
		return nil
	}
	p := c.Scope.Plan
	repeatable := !p.Functions[m.Target].Remote() && len(m.Value) <= maxProbeBytes
	if v.Ends || !repeatable {
		if report := c.reportEnd(m, v.Mark, m.Target, window.ByState); report != nil {
			return report
		}
	}
	if !repeatable || p.WindowFunctions == 1 {
		return nil
	}
	probe := *m
	probe.Kind, probe.Attempts, probe.Ext = functions.KindSend, 0, nil
	for tag, value := range functions.Exts(m.Ext) {
		if tag != functions.TagFiring && tag != functions.TagIdempotency {
			probe.Ext = functions.AppendExt(probe.Ext, tag, value)
		}
	}
	probe.Ext = AppendMark(probe.Ext, v.Probe(m.Target))
	return &probe
}

// maxProbeBytes limits the value that a probe or report copies.
const maxProbeBytes = LetterBytes

// Dropped returns the report for an op that a pass does not carry out, or nil if no way is known from
// there to a window.
func (c Chains) Dropped(m *functions.Message, mark window.Mark, route window.Route, target uint16, value []byte) (report *functions.Message) {
	m = &functions.Message{Target: m.Target, Time: m.Time, Key: m.Key, Value: value}
	switch {
	case mark.Stage != window.Pass || mark.Obstacle == window.ByProbe:
		return nil
	case route == window.ToWorkflow:
		return c.reportEnd(m, mark, target, window.ByWorkflow)
	case route != window.ToService:
		return nil
	case mark.Obstacle == window.ByState: // which hides the service in the marks of previews
		report = c.reportEnd(m, mark, mark.By, window.ByState)
	}
	if report == nil {
		report = c.reportEnd(m, mark, m.Target, window.ByService)
	}
	return report
}

// Lost returns the report for a pass that failed before its way to the window function to was known,
// or nil. It returns each report once.
func (c Chains) Lost(m *functions.Message, mark window.Mark, to uint16) *functions.Message {
	for _, r := range c.Scope.Chains.Of(checkpoint.ChainLost, c.name(mark.From)) {
		if r.Program == c.Scope.Plan.Program && c.find(checkpoint.ChainLost, mark, r.To, 1) == nil {
			mark.Start = r.Start
			c.note(mark, checkpoint.Chain{Kind: checkpoint.ChainLost, To: r.To, Number: 1})
			report := newReport(m, mark, window.ByFailure, c.Scope.Plan.IDs[r.To], to)
			report.Value = nil
			return report
		}
	}
	return nil
}

// noteWay records that a result has reached the window function to through by.
func (c Chains) noteWay(mark window.Mark, by uint16, o window.Obstacle, to uint16) {
	c.note(mark, checkpoint.Chain{Kind: checkpoint.ChainLeads, To: c.name(by), Number: int(o), Window: c.name(to)})
}

// reportEnd returns the report for a final result that stops at by, or nil if noteWay knows no way on.
func (c Chains) reportEnd(m *functions.Message, mark window.Mark, by uint16, o window.Obstacle) *functions.Message {
	way := c.find(checkpoint.ChainLeads, mark, c.name(by), int(o))
	if way == nil {
		return nil
	}
	to, exists := c.Scope.Plan.IDs[way.Window]
	if !exists || c.Scope.Plan.Functions[to].Windows == nil {
		return nil
	}
	return newReport(m, mark, window.ByEnding, by, to)
}

func newReport(m *functions.Message, mark window.Mark, o window.Obstacle, by, to uint16) *functions.Message {
	mark.Stage, mark.Obstacle, mark.By = window.Result, o, by
	return &functions.Message{
		Target: to, Sender: m.Target, Kind: functions.KindSend, Time: m.Time, Key: m.Key, SenderKey: m.Key,
		Value: m.Value[:min(len(m.Value), maxProbeBytes)], Ext: AppendMark(nil, mark),
	}
}

// EnterWorkflow records a message for a workflow. A run combines its inputs, and cannot pass their
// marks on. It may also ignore a final result, for which EnterWorkflow returns a report, or nil.
func (c Chains) EnterWorkflow(m *functions.Message) *functions.Message {
	mark := c.MarkOf(m)
	replaces := mark.Stage == window.Result && c.tainted(mark, m)
	if replaces || mark.Stage.Previews() || mark.Stage == window.Repeated || mark.Obstacle != window.NoObstacle && mark.Obstacle < window.ByEdition1 {
		c.note(mark, checkpoint.Chain{Kind: checkpoint.ChainTainted, To: c.name(m.Target)})
	}
	if !replaces {
		return nil
	}
	return c.reportEnd(m, mark, m.Target, window.ByWorkflow)
}

// RefuseStart returns an error if m, which starts a run that has another input, must not be ignored.
func (c Chains) RefuseStart(m *functions.Message) error {
	if mark := c.MarkOf(m); mark.Stage.Replaces() {
		mark.Stage = window.Result // it may be the last firing
		return fmt.Errorf("%w%s", window.RefusedStart(c.name(mark.From), c.name(m.Target)), c.describe(mark))
	}
	return nil
}

// LeaveWorkflow returns the mark for the messages of a workflow.
func (c Chains) LeaveWorkflow(workflow uint16) window.Mark {
	s := c.Scope
	for _, r := range s.Chains {
		if r.Kind != checkpoint.ChainTainted || r.To != c.name(workflow) {
			continue
		}
		from, exists := s.Plan.IDs[r.From]
		f := &s.Plan.Functions[from]
		if !exists || r.Program != s.Plan.Program && !c.mayBeOpen(from, r.Start) {
			continue
		}
		if f.Windows != nil && !f.Edition.CountsFiringsOnce() {
			return window.MarkOf(from, f.Windows, false, &window.Firing{Start: s.Watermark(from), Timing: window.Late})
		}
		return window.Mark{Stage: window.Final, From: from, Start: r.Start}.Obstructed(window.ByWorkflow, workflow)
	}
	return window.Mark{}
}

// mayBeOpen reports whether the window of a function with this start has not reached its earliest expiry.
func (c Chains) mayBeOpen(id uint16, start int64) bool {
	spec := c.Scope.Plan.Functions[id].Windows
	if spec == nil {
		return false
	}
	now := c.Scope.Now
	if spec.EventTime() {
		now = c.Scope.Watermark(id)
	}
	return now < start+spec.Size-1+window.Lag(spec)
}

// Failed records a failure, and reports whether to ignore it. The failure of a final pass matters only
// if the pass may lead to a window. last says that the message would become a dead letter.
func (c Chains) Failed(m *functions.Message, last bool) (ignore bool) {
	mark := c.Inherited(m)
	if mark.Stage == window.PassPreview && last {
		c.note(mark, checkpoint.Chain{Kind: checkpoint.ChainFailed})
	}
	if mark.Stage != window.Pass || m.Kind != functions.KindSend {
		return false
	}
	if mark.Obstacle == window.ByProbe { // a handler may rightly reject the empty state
		return true
	}
	feeds := slices.ContainsFunc(c.Scope.Chains.Of(checkpoint.ChainWaits, c.name(mark.From)), func(r checkpoint.Chain) bool { return r.To != "" })
	if feeds || c.find(checkpoint.ChainFailed, mark, "", 0) != nil {
		return false
	}
	c.note(mark, checkpoint.Chain{Kind: checkpoint.ChainLost, To: c.name(m.Target)})
	return true
}

// note adds a record that applies until the job's modules change, and afterwards to the mark's window
// and earlier ones.
func (c Chains) note(mark window.Mark, r checkpoint.Chain) {
	s := c.Scope
	r.From, r.Start, r.Until, r.Program = c.name(mark.From), mark.Start, int64(s.Plan.Version), s.Plan.Program
	s.Chains = s.Chains.With(r)
}

// find returns the record of note that applies to the mark's window, or nil.
func (c Chains) find(kind checkpoint.ChainKind, mark window.Mark, to string, number int) *checkpoint.Chain {
	records := c.Scope.Chains.Of(kind, c.name(mark.From))
	for i := range records {
		if r := &records[i]; r.Number == number && r.To == to && (r.Program == c.Scope.Plan.Program || mark.Start <= r.Start) {
			return r
		}
	}
	return nil
}
