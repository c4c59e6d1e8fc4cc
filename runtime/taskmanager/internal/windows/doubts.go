package windows

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// doubt says why the total of a downstream window may be wrong, and what to do. The name of that
// window precedes it, and "this window" is the upstream one.
type doubt string

const (
	sendEverything = "send the whole result from every firing, and filter when the receiving window adds it"

	doubtRepeated doubt = "may count messages twice: it adds every firing of this window, but early and late firings repeat the whole result; " +
		"declare edition 2, in which it adds only the final result"
	doubtMoved doubt = "may count messages twice: it added firings of this window in edition 1, and cannot take them back; " +
		"correct its results for the time of the move to edition 2"
	doubtUntracked doubt = "may count messages twice: early or late firings of this window reach it through a workflow or a timer, so it adds them all; " +
		"send to it directly or through ordinary functions"
	doubtComputed doubt = "may have a wrong total: it adds only one firing of this window, but a handler that writes state has changed the value; " +
		"send whole results, not differences or running totals"
	doubtWithdrawn doubt = "may lack a result: this window's result changed, and the new one did not reach it in full; " + sendEverything
	doubtUnsent    doubt = "has added an outdated result: a late firing of this window sent nothing; " + sendEverything
	doubtOvertaken doubt = "has added an earlier firing of this window: the last had the same contents but another message, and arrived after the window expired; " +
		"do not let the message depend on the firing's timing"
	doubtOrder doubt = "gets this window's results too late: a window cannot wait for itself or for one that is registered later; " +
		"send them to a separate window function that is registered after this one"
	doubtExpired doubt = "had expired when a result of this window arrived: the result is now a late record; " +
		"raise that function's allowed lateness too or give it a late callback, and redrive again"
)

// doubts raises the warning chained-windows if the rule for chains may not do what a program means.
type doubts struct {
	scope    *scope.Scope
	warnings *warnings
	*Evidence
}

// Evidence is what a task has learned about the program's chains. It is only in memory, and affects
// warnings but never a result.
type Evidence struct {
	Runs   RunOrigins
	facts  map[fact]bool
	unsent map[uint64]bool // hashes of early firings that sent nothing
}

// NewEvidence returns the Evidence for a new plan.
func NewEvidence() *Evidence { return &Evidence{RunOrigins{}, map[fact]bool{}, map[uint64]bool{}} }

type fact struct {
	kind     int
	from, to uint16 // functions
}

// Kinds of facts. Only the first two have a target.
const (
	passesFinal = iota // an on-time firing, or an early one with the same contents
	passesEarlyOrLate
	firesOnTime
	firesLate
	sendsByTiming // the fire handler has skipped an early firing, and sent the same contents on time
)

// raise warns of a doubt, unless it is empty.
func (d *doubts) raise(from *origin, target uint16, text doubt) {
	if text != "" {
		d.warnings.chained(from, target, text)
	}
}

// fired learns from a call of the fire handler.
func (d *doubts) fired(from *origin, sent bool) {
	if from.timing == window.OnTime {
		d.facts[fact{kind: firesOnTime, from: from.function}] = true
	}
	switch id := from.digest + functions.Hash(from.key) + uint64(from.end)<<16 + uint64(from.function); {
	case from.timing == window.Late:
		d.facts[fact{kind: firesLate, from: from.function}] = true
	case from.timing == window.Early && !sent:
		if len(d.unsent) >= maxRemembered {
			clear(d.unsent)
		}
		d.unsent[id] = true
	case sent && d.unsent[id]:
		d.facts[fact{kind: sendsByTiming, from: from.function}] = true
	}
}

// learn records that a firing has reached a window. from carries what is known to the origin's task.
func (d *doubts) learn(from *origin, target uint16) {
	if from.timing == window.OnTime {
		d.facts[fact{passesFinal, from.function, target}] = true
	}
	if f := (fact{passesEarlyOrLate, from.function, target}); from.timing != window.OnTime || from.flags&anyTiming != 0 || d.facts[f] {
		d.facts[f] = true
		from.flags |= anyTiming
	}
}

// reached checks a message that has arrived at a window.
func (d *doubts) reached(from *origin, target uint16) {
	s := d.scope
	upstream, downstream := s.Plan.Functions[from.function].NameBytes, s.Plan.Functions[target].NameBytes
	addedInEdition1 := func(end int64) bool {
		return slices.ContainsFunc(s.Chains, func(c checkpoint.Chain) bool {
			return !c.Waits() && end <= c.Until && c.From == string(upstream) && (c.To == "" || c.To == string(downstream))
		})
	}
	switch {
	case from.flags&untracked != 0:
		d.raise(from, target, doubtUntracked)
	case from.forwarding == window.Repeated:
		if !addedInEdition1(from.end) {
			s.Chains = s.Chains.With(checkpoint.Chain{From: string(upstream), To: string(downstream), Until: from.end})
		}
		spec := s.Plan.Functions[from.function].Windows
		repeats := from.timing != window.OnTime || spec != nil && spec.Kind == abi.WindowSession // which can end twice
		if repeats && from.flags&computed == 0 {                                                 // differences are right in edition 1
			d.raise(from, target, doubtRepeated)
		}
	case addedInEdition1(from.firstEnd):
		d.raise(from, target, doubtMoved)
	default:
		d.learn(from, target)
	}
}

// released checks a message that is about to be delivered.
func (d *doubts) released(w *withheld) {
	target := w.result.Target
	d.facts[fact{passesFinal, w.function, target}] = true
	if w.history.Unsent && !d.facts[fact{kind: sendsByTiming, from: w.function}] {
		d.raise(&w.origin, target, doubtUnsent)
	}
	if !DropsAsLate(d.scope, target, w.result.Time) {
		return
	}
	for _, stage := range d.scope.Plan.EventTime {
		if slices.Contains(stage.Functions, target) {
			d.raise(&w.origin, target, doubtOrder)
			return
		}
		if slices.Contains(stage.Functions, w.function) {
			d.raise(&w.origin, target, doubtExpired)
			return
		}
	}
}

// about returns the doubt, if any, about a message that chains.release has delivered or discarded.
func (d *doubts) about(w *withheld) doubt {
	h, target := w.history, w.result.Target
	latest := h.lane(target, 0).Revision
	// If all timings pass and nothing has state, a firing can only have been dropped for its value.
	byValue := w.flags&anyTiming != 0 || d.facts[fact{passesEarlyOrLate, w.function, target}]
	var lacks bool
	switch {
	case h.current(&w.origin) || latest > w.revision:
		lacks = slices.ContainsFunc(h.lanes, func(l lane) bool { return l.Target == target && l.Revision < latest })
	case w.flags&computed != 0:
		return doubtComputed
	case h.Digest == onTimeDigest: // an open session has grown, and its later firings have another history
		lacks = d.facts[fact{kind: firesOnTime, from: w.function}] && !d.facts[fact{passesFinal, w.function, target}]
	case h.Digest == outgrownDigest:
		lacks = !byValue && d.facts[fact{kind: firesLate, from: w.function}]
	default:
		lacks = !byValue || w.writer != 0
	}
	if lacks {
		return doubtWithdrawn
	}
	return ""
}
