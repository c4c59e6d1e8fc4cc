// Package eventtime tracks one task's progress in event time.
//
// Functions may send to each other in cycles, so watermarks do not travel with messages. Instead,
// each snapshot reports the watermarks of the task's partitions and the limits that its pending
// messages and timers impose. The coordinator commits the minimum over all tasks, and only committed
// watermarks fire timers.
package eventtime

import (
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Clock maintains Scope.Watermarks. It belongs to the task's goroutine.
type Clock struct {
	scope     *scope.Scope
	timers    *timers.Index
	sources   []*Source
	committed *checkpoint.EventTime
	rationed  bool  // see Ration
	hurried   bool  // Hurry has returned true in the open epoch
	sealedAt  int64 // Scope.Steady at the last snapshot
	outages   outages
	sealed    sealedMarks
}

// New returns a clock that resumes from committed, which may be nil.
func New(s *scope.Scope, index *timers.Index, committed *checkpoint.EventTime) *Clock {
	c := &Clock{scope: s, timers: index, committed: committed, sealed: sealedMarks{input: functions.NoWatermark, awaited: never}}
	c.Refresh()
	return c
}

// Track returns the Source for an ingress, or nil if the ingress has no watermarks.
func (c *Clock) Track(spec *functions.Ingress, in router.Ingress, restored []router.Position) *Source {
	if spec.Watermark.Strategy == functions.WatermarkNone {
		return nil
	}
	s := newSource(spec, in, restored)
	s.adaptive = spec.Watermark.MaxDrift == 0 && !spec.Unordered() && c.scope.Plan.Shadow == nil
	if c.sources = append(c.sources, s); c.Enabled() {
		s.align(&checkpoint.EventTime{Input: c.committed.Input, Backlog: true}) // until a checkpoint knows better
	}
	return s
}

// Enabled reports whether the job has, or ever had, an event-time function or a possible chain
// of windows that fire early.
func (c *Clock) Enabled() bool { return c.committed != nil }

// Input returns the committed watermark of the job's input. The clock must be enabled.
func (c *Clock) Input() int64 { return c.committed.Input }

// Lags reports whether a timer that the input has passed has yet to fire.
func (c *Clock) Lags() bool { return c.Enabled() && c.hasTimer(c.committed.Input) }

// Commit adopts the watermarks of a checkpoint.
func (c *Clock) Commit(committed *checkpoint.EventTime) {
	c.committed = committed
	c.Refresh()
	for _, s := range c.sources {
		s.align(committed)
	}
}

// WaitingBytes returns the committed size of the job's waiting messages.
func (c *Clock) WaitingBytes() int64 {
	if !c.Enabled() {
		return 0
	}
	return c.committed.Ordered
}

// Ration says whether to read only the partitions that hold the watermark, and reports whether that is
// a change.
func (c *Clock) Ration(on bool) (changed bool) {
	if on == c.rationed {
		return false
	}
	c.rationed = on
	for _, s := range c.sources {
		s.rationed = on && !s.spec.Unordered()
		s.align(c.committed)
	}
	return true
}

// Rationed returns the last argument of Ration.
func (c *Clock) Rationed() bool { return c.rationed }

// Refresh updates Scope.Watermarks. Call it after the plan changes.
func (c *Clock) Refresh() {
	if c.committed == nil {
		if len(c.scope.Plan.EventTime) == 0 && !c.mayChainPreviews() {
			return
		}
		c.committed = &checkpoint.EventTime{Input: functions.NoWatermark}
	}
	c.scope.Chains = c.scope.Chains.With(c.committed.Chains...)
	c.scope.Watermarks = c.scope.Watermarks[:0]
	for i := range c.scope.Plan.Functions {
		f := &c.scope.Plan.Functions[i]
		watermark, known := c.committed.Watermarks[string(f.NameBytes)]
		if f.EventTime == nil {
			watermark = c.committed.Input // for the timers that an earlier version set
		} else if !known {
			watermark = functions.NoWatermark
		}
		c.scope.Watermarks = append(c.scope.Watermarks, watermark)
	}
	c.noteWindows()
}

// Due reports whether an event-time timer is due.
func (c *Clock) Due() bool {
	for _, e := range c.timers.Events() {
		if e.Fires(c.scope.Watermark(e.Function)) {
			return true
		}
	}
	return false
}

// Busy reports whether timers may fire without further input.
func (c *Clock) Busy() bool {
	if !c.Enabled() {
		return false
	}
	reach := c.committed.Input
	if c.wallClock() != nil {
		reach = functions.EndOfTime
	}
	return c.hasTimer(reach) || slices.ContainsFunc(c.sources, func(s *Source) bool { return s.deadline != never || s.survey.done != nil })
}

func (c *Clock) hasTimer(until int64) bool {
	var lags map[uint16]int64
	if until < functions.EndOfTime {
		lags = c.lags()
	}
	return slices.ContainsFunc(c.timers.Events(), func(e timers.EventIndex) bool { return e.Due() <= until-lags[e.Function] })
}

// Tick handles timeouts and surveys. running says whether time counts toward the timeouts until
// the next call.
func (c *Clock) Tick(running bool) {
	for _, s := range c.sources {
		surveyed := s.survey.advance(c.committed)
		if s.tick(c.scope.Steady, c.scope.Now, running) || surveyed {
			c.scope.Changed()
		}
	}
	if !c.scope.Dirty && c.scope.Steady-c.sealedAt >= c.reportInterval() {
		c.scope.Changed()
	}
}

// Intervals between the checkpoints of a task without input, in milliseconds.
const (
	// pausedInterval lets paused partitions resume if the slowest one turns out to have no backlog.
	pausedInterval = 250
	// clockStep is the resolution of a watermark that follows the clock.
	clockStep = 1000
	// clockInterval applies while that watermark has no timer to fire.
	clockInterval = 10_000
)

// reportInterval returns how long after a snapshot the passage of time alone needs another one.
func (c *Clock) reportInterval() int64 {
	switch {
	case slices.ContainsFunc(c.sources, func(s *Source) bool { return s.adaptive && s.paused > 0 }):
		return pausedInterval
	case c.outages.recent:
		return clockStep
	case !c.committed.Idle || c.wallClock() == nil:
		return never
	case c.hasTimer(*c.wallClock() + clockInterval):
		return clockStep
	}
	return clockInterval
}

// wallClock returns the watermark for idle input, or nil if no ingress follows the clock. It stays
// behind by the idle timeout too, which leaves a new record that long to arrive.
func (c *Clock) wallClock() (watermark *int64) {
	for _, s := range c.sources {
		if w := &s.spec.Watermark; w.FollowClock && s.spec.Bounded == nil {
			at := c.scope.Now - (w.OutOfOrderness + w.IdleTimeout).Milliseconds()
			watermark = wire.Lower(watermark, new(at-at%clockStep-1))
		}
	}
	return watermark
}

// Wait shortens an idle task's sleep so that it wakes when Tick has work.
func (c *Clock) Wait(wait time.Duration) time.Duration {
	if !c.Enabled() {
		return wait
	}
	for _, s := range c.sources {
		if s.running && s.deadline != never {
			wait = min(wait, time.Duration(s.deadline-s.elapsed)*time.Millisecond)
		}
	}
	if interval := c.reportInterval(); interval != never && !c.scope.Dirty {
		wait = min(wait, time.Duration(c.sealedAt+interval-c.scope.Steady)*time.Millisecond)
	}
	return wait
}

// Hurry reports, once per epoch, that the task cannot continue until the watermark advances, so a
// checkpoint should not wait for its interval.
func (c *Clock) Hurry() bool {
	if c.hurried || !c.scope.Dirty {
		return false
	}
	draining := !c.scope.Worked && c.committed.Input == functions.EndOfTime && c.ended()
	c.hurried = draining || slices.ContainsFunc(c.sources, func(s *Source) bool { return s.newlyPaused && !(s.adaptive && c.scope.Worked) })
	return c.hurried
}

func (c *Clock) ended() bool {
	return len(c.sources) > 0 && !slices.ContainsFunc(c.sources, func(s *Source) bool { return !s.ingress.Done() })
}

// Seal returns the progress of the task's partitions and timers, and stores the watermarks in
// positions. done says that all ingresses have ended. The caller must pass every message of the
// snapshot to Hold. Seal returns nil unless the clock is enabled.
func (c *Clock) Seal(positions []router.Position, done bool) *wire.Progress {
	if !c.Enabled() {
		return nil
	}
	p := wire.NewProgress()
	p.Ended, p.Late = done || c.ended(), c.scope.Late
	c.scope.Late, c.hurried = 0, false
	p.Clock, p.Sent, c.sealedAt = c.wallClock(), c.newSenders(), c.scope.Steady
	for _, s := range c.sources {
		s.seal(p, positions)
	}
	p.Chains, p.Awaited = c.scope.Chains, c.sealAwaited()
	for id, lag := range c.lags() {
		p.Lag(c.name(id), lag)
	}
	limit, cause := int64(functions.EndOfTime), ""
	for i, stage := range c.scope.Plan.EventTime {
		for feeder, lag := range c.feeders(i) {
			if sent := c.timers.Event(feeder).Due() - lag; sent <= limit {
				limit, cause = sent-1, "the allowed lateness of "+c.name(feeder)
			}
		}
		due, sent := int64(timers.Never), int64(timers.Never) // sent is the event time of the timer's messages
		for _, id := range stage.Functions {
			due = min(due, c.timers.Event(id).Due())
			sent = min(sent, c.timers.Event(id).Due()-c.scope.Plan.Functions[id].Windows.Delay())
		}
		own := "timers of " + c.name(stage.Functions[0])
		if stage.Cyclic && due < limit {
			limit, cause = due, own
		}
		for _, id := range stage.Functions {
			p.Limit(c.name(id), limit, cause)
		}
		if sent <= limit {
			cause = own
		}
		limit = min(limit, sent-1)
	}
	return p
}

// Hold keeps the watermarks below the time of pending messages, whatever their target, because any
// function may forward them. Late messages do not count, or a stream of them would stop the clock.
// p may be nil.
func (c *Clock) Hold(p *wire.Progress, pending []queue.Part) {
	if p == nil || len(pending) == 0 {
		return
	}
	for function := range p.Limits {
		p.Limit(function, queue.Earliest(pending, c.onTimeFrom(c.scope.Plan.IDs[function]))-1, "messages that are queued or await a retry")
	}
}

// onTimeFrom returns the lowest event time of the pending work that a function waits for.
func (c *Clock) onTimeFrom(id uint16) int64 {
	if c.scope.Plan.InCycle(id) {
		return c.scope.Watermark(id) // the messages of the timers that have just fired
	}
	return c.scope.Watermark(id) + 1
}

func (c *Clock) name(id uint16) string { return string(c.scope.Plan.Functions[id].NameBytes) }
