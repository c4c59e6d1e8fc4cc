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
	hurried   bool // Hurry has returned true in the open epoch
}

// New returns a clock that resumes from committed, which may be nil.
func New(s *scope.Scope, index *timers.Index, committed *checkpoint.EventTime) *Clock {
	c := &Clock{scope: s, timers: index, committed: committed}
	c.Refresh()
	return c
}

// Track returns the Source for an ingress, or nil if the ingress has no watermarks.
func (c *Clock) Track(spec *functions.Ingress, in router.Ingress, restored []router.Position) *Source {
	if spec.Watermark.Strategy == functions.WatermarkNone {
		return nil
	}
	s := newSource(spec, in, restored)
	if c.sources = append(c.sources, s); c.Enabled() {
		s.align(c.committed.Input)
	}
	return s
}

// Enabled reports whether the job has, or ever had, an event-time function.
func (c *Clock) Enabled() bool { return c.committed != nil }

// Commit adopts the watermarks of a checkpoint.
func (c *Clock) Commit(committed *checkpoint.EventTime) {
	c.committed = committed
	c.Refresh()
	for _, s := range c.sources {
		s.align(committed.Input)
	}
}

// Refresh updates Scope.Watermarks. Call it after the plan changes.
func (c *Clock) Refresh() {
	if c.committed == nil {
		if len(c.scope.Plan.EventTime) == 0 {
			return
		}
		c.committed = &checkpoint.EventTime{Input: functions.NoWatermark}
	}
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
}

// Due reports whether an event-time timer is due.
func (c *Clock) Due() bool {
	for _, e := range c.timers.Events() {
		if e.Due() <= c.scope.Watermark(e.Function) {
			return true
		}
	}
	return false
}

// Busy reports whether timers may fire without further input.
func (c *Clock) Busy() bool {
	return c.Enabled() && (slices.ContainsFunc(c.sources, func(s *Source) bool { return s.nextIdle != never }) ||
		slices.ContainsFunc(c.timers.Events(), func(e timers.EventIndex) bool { return e.Due() <= c.committed.Input }))
}

// Tick detects idle partitions. polling says whether the task accepts records until the next call.
func (c *Clock) Tick(polling bool) {
	for _, s := range c.sources {
		if s.tick(c.scope.Steady, polling) {
			c.scope.Changed()
		}
	}
}

// Wait shortens an idle task's sleep so that it wakes when a partition may become idle.
func (c *Clock) Wait(wait time.Duration) time.Duration {
	for _, s := range c.sources {
		if s.polling && s.nextIdle != never {
			wait = min(wait, time.Duration(s.nextIdle-s.polled)*time.Millisecond)
		}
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
	c.hurried = draining || slices.ContainsFunc(c.sources, func(s *Source) bool { return s.newlyPaused })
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
	for _, s := range c.sources {
		s.seal(p, positions)
	}
	limit := int64(functions.EndOfTime)
	for _, stage := range c.scope.Plan.EventTime {
		due := int64(timers.Never)
		for _, id := range stage.Functions {
			due = min(due, c.timers.Event(id).Due())
		}
		if stage.Cyclic {
			limit = min(limit, due)
		}
		c.limit(p, stage.Functions, limit)
		limit = min(limit, due-1)
	}
	return p
}

// Hold keeps the watermarks below the time of pending messages, whatever their target, because any
// function may forward them. Late messages do not count, or a stream of them would stop the clock.
// p may be nil.
func (c *Clock) Hold(p *wire.Progress, pending []queue.Part) {
	if len(pending) > 0 {
		c.HoldFor(p, func(from int64) int64 { return queue.Earliest(pending, from) })
	}
}

// HoldFor is Hold for other pending work. earliest has the contract of queue.Earliest.
func (c *Clock) HoldFor(p *wire.Progress, earliest func(from int64) int64) {
	if p == nil {
		return
	}
	for function := range p.Limits {
		id := c.scope.Plan.IDs[function]
		from := c.scope.Watermark(id) + 1
		if c.scope.Plan.InCycle(id) {
			from-- // the messages of the timers that have just fired
		}
		p.Limit(function, earliest(from)-1)
	}
}

func (c *Clock) limit(p *wire.Progress, ids []uint16, limit int64) {
	for _, id := range ids {
		p.Limit(string(c.scope.Plan.Functions[id].NameBytes), limit)
	}
}
