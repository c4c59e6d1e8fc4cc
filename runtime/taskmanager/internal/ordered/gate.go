// Package ordered gives ordered functions each key's messages in event-time order; see Gate.
package ordered

import (
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
)

// maxWaitingBytes leaves room for the other fields of a state entry.
const maxWaitingBytes = statestore.MaxValueBytes - 64

// Gate stands between a task's batches and its ordered functions. It belongs to the task's goroutine.
//
// Take stores each on-time message as an event-time timer of its receiver. So a waiting message is
// checkpointed and rescaled like a timer, and holds back the watermarks of later stages like one.
// After the watermark has passed it, the function's Merger delivers it.
type Gate struct {
	effects.Task
	effects *effects.Applier
	mergers map[uint16]*Merger
	ext     []byte // scratch for Take
}

// New returns the Gate of a task.
func New(a *effects.Applier) *Gate {
	a.Queue.HoldOrdered() // a restored queue may have messages whose turn had come
	return &Gate{Task: a.Task, effects: a, mergers: map[uint16]*Merger{}}
}

// Take removes the messages that must wait from a batch, and dead-letters the late ones.
func (g *Gate) Take(b *batch.Batch) error {
	n, isolated := b.Len, b.Isolated
	var hashes [batch.MaxMessages]uint64
	affected := false
	for i := range b.NumGroups {
		group := &b.Groups[i]
		affected = affected || g.Scope.Plan.Functions[group.Target].Order != nil
		for at := group.First; at >= 0; at = b.Next[at] {
			hashes[at] = group.Hash
		}
	}
	if !affected {
		return nil
	}
	b.Reset()
	b.Isolated = isolated
	g.effects.Begin()
	for i := range n {
		m := &b.Messages[i]
		order, refusal := g.Scope.Plan.Functions[m.Target].Order, ""
		switch {
		case order == nil || g.passes(m):
			b.Add(m, hashes[i])
		case m.Time > g.Scope.Watermark(m.Target):
			refusal = g.store(m, hashes[i])
		case order.AcceptLate:
			b.Add(m, hashes[i])
		default:
			g.Scope.Late++
			refusal = g.lateCause(m)
		}
		if refusal != "" {
			if err := g.effects.DeadLetter(m, refusal); err != nil {
				return err
			}
		}
	}
	return g.effects.Flush(0)
}

// passes reports whether a message for an ordered function runs at once, whatever its time.
func (g *Gate) passes(m *functions.Message) bool {
	switch {
	case m.Kind != functions.KindIngress && m.Kind != functions.KindSend:
		return true
	case m.Time <= g.Scope.Watermark(m.Target) && functions.Ext(m.Ext, tags.InOrder) != nil: // a retry
		return true
	case m.Kind == functions.KindIngress:
		return false
	}
	// The results of service calls are messages to itself. A final pass is not a new message.
	return m.Sender == m.Target && string(m.SenderKey) == string(m.Key) || m.Sender == functions.NoSender ||
		functions.Ext(m.Ext, tags.Delayed) != nil || held.Caller(m) != nil || g.Chains().MarkOf(m).Stage == window.Pass
}

// store adds the entry of a waiting message to the writes, or returns why it cannot.
func (g *Gate) store(m *functions.Message, hash uint64) (refusal string) {
	if size := len(m.Value) + len(m.Ext) + len(m.SenderKey); size > maxWaitingBytes {
		return fmt.Sprintf("a message of %d bytes cannot wait for the watermark; the limit is %d", size, maxWaitingBytes)
	}
	if g.Scope.Restored && identity.IsQuiet(m.Ext) && functions.Ext(m.Ext, tags.Origin) == nil { // it may have been waiting at the restore
		m.Ext = identity.Without(m.Ext, tags.Quiet)
	}
	if c := &g.Scope.CatchUp; c.Awaits(m.Ext) {
		c.Ordered = max(c.Ordered, m.Time)
	}
	var d timers.Delayed
	g.ext = d.SetWaiting(m, g.ext)
	g.effects.Writes = append(g.effects.Writes, g.Timers.Schedule(functions.GroupOf(hash, g.Scope.Groups), &d))
	return ""
}

func (g *Gate) lateCause(m *functions.Message) string {
	format := func(millis int64) string { return time.UnixMilli(millis).UTC().Format("2006-01-02T15:04:05.000Z") }
	return fmt.Sprintf("late message: its event time %s is not after the watermark %s of the ordered function %s; %s, or let the function accept late messages",
		format(m.Time), format(g.Scope.Watermark(m.Target)), g.Scope.Plan.Functions[m.Target].Name, lateAdvice(g.Scope.Plan, m))
}

func lateAdvice(p *plan.Plan, m *functions.Message) string {
	from, to := p.StageOf(m.Sender), p.StageOf(m.Target)
	switch {
	case from >= 0 && from < to:
		return "its sender has handled a late or redriven message, or set an earlier time; redrive this one too"
	case from == to && p.InCycle(m.Target):
		return "give messages within a cycle of functions a later event time"
	case from == to:
		return "send messages for other keys to a function that is registered later, or name the function as its own upstream and give them a later event time"
	case from > to:
		return fmt.Sprintf("name its sender %s as an upstream function", p.Functions[m.Sender].Name)
	case slices.ContainsFunc(p.Job.Ingresses, func(in functions.Ingress) bool { return in.Watermark.FollowClock }):
		return "raise watermark.outOfOrderness or idleTimeout of its ingress (with followClock, produce old records before the job starts)"
	}
	return "raise watermark.outOfOrderness or idleTimeout of its ingress"
}

// Merger returns the Merger of an ordered function.
func (g *Gate) Merger(e timers.EventIndex) *Merger {
	m := g.mergers[e.Function]
	if m == nil {
		m = newMerger(g.effects, e)
		g.mergers[e.Function] = m
	}
	return m
}

// Seal makes the due times of the indexes exact. Call it before a snapshot reports them. g may be nil.
func (g *Gate) Seal() {
	if g == nil {
		return
	}
	for _, m := range g.mergers {
		m.seal()
	}
}

// Close returns all alarms to their indexes. g may be nil.
func (g *Gate) Close() {
	if g == nil {
		return
	}
	for _, m := range g.mergers {
		m.close()
	}
	clear(g.mergers)
}
