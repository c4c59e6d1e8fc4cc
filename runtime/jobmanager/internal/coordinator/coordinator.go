package coordinator

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// quietAfter is how long changes may stay uncommitted if no output or reply depends on them.
	quietAfter = time.Second
	// settleAfter is the idle time after which a manifest records that all output is published.
	settleAfter = time.Second
	// cpuShare is the share of CPU that checkpoints may use under load with interval auto.
	cpuShare = 0.05
	// maxFloor caps the spacing that cpuShare imposes. Under full load most of an epoch's cost is
	// per record, so fewer epochs would not help. It also limits the effect of one slow epoch.
	maxFloor = 100 * time.Millisecond
	// maxDeclines is how many epochs in a row may fail before the attempt ends.
	maxDeclines = 10
	// maxUnpublished is how many unpublished outboxes a lane may have at a trigger. One lets
	// writing overlap with publishing; more would only queue.
	maxUnpublished = 1
	// declineBackoff is the pause after a failed epoch, times the failures in a row.
	declineBackoff = 100 * time.Millisecond
	// EpochTimeout is Flink's execution.checkpointing.timeout. Remote storages give up after a
	// minute, but a disk or a mount can hang forever.
	EpochTimeout = 10 * time.Minute
)

// Coordinator is the checkpoint state machine of one attempt. It triggers no epoch while a lane has
// more than maxUnpublished outboxes, or any that its worker wants drained first.
type Coordinator struct {
	interval time.Duration // 0 is auto
	cores    int
	workers  []string

	next        uint64 // the next trigger
	open        *Epoch
	unpublished map[string][]outbox   // by lane, oldest first; no empty entries
	newest      map[string]uint64     // by lane, the last outbox that a manifest of this attempt names
	drains      map[string]wire.Drain // by lane, as requested in the last epoch
	lanes       laneCounts            // derived from unpublished and drains
	unsettled   bool                  // publications not yet recorded in a manifest

	wantSince   time.Time // zero: nothing changed
	urgent      bool
	prompt      bool // some urgent want was not deferrable
	lone        bool
	awaited     bool
	early       bool // a task needs memory, so the interval does not apply
	asked       []Request
	firstBy     time.Time // see FirstBy; zero after a trigger
	last        time.Time // the last trigger
	floor       time.Duration
	output      outputBudget
	pace        pacer
	quiescence  quiescence
	declines    int
	lastDecline string
	ended       bool // a final epoch is committed, or the attempt is over
}

// outbox is committed output that is not known to be published.
type outbox struct {
	number uint64
	since  time.Time // commit time
}

// New returns the coordinator of an attempt. An interval of 0 is auto.
func New(interval time.Duration, cores int, workers []string) *Coordinator {
	return &Coordinator{interval: interval, cores: cores, workers: workers, next: 1, unpublished: map[string][]outbox{}, newest: map[string]uint64{}, drains: map[string]wire.Drain{}}
}

// Resume continues from the previous leader's last trigger and the outboxes listed in m.
func (c *Coordinator) Resume(now time.Time, m *checkpoint.Manifest, published map[string]uint64, trigger uint64) {
	defer c.recountLanes()
	c.next = trigger + 1
	for i := range m.Lanes {
		lane := &m.Lanes[i]
		for _, o := range lane.Outboxes {
			c.newest[lane.ID] = o.Number
			if through, ours := published[lane.ID]; ours && o.Number > through {
				c.unpublished[lane.ID] = append(c.unpublished[lane.ID], outbox{o.Number, now})
			} else { // a lane without a task was published during recovery
				c.unsettled = true
			}
		}
	}
}

// Step applies an event and returns the actions to perform.
func (c *Coordinator) Step(now time.Time, e Event) []Action {
	var actions []Action
	switch e := e.(type) {
	case Wanted:
		if c.wantSince.IsZero() {
			c.wantSince = now
		}
		c.urgent, c.awaited = c.urgent || e.Urgent, c.awaited || e.Awaited
		c.prompt = c.prompt || e.Urgent && !e.Deferrable || e.Full
		c.lone, c.pace.full = e.Lone, c.pace.full || e.Full
		if e.Now && e.Full {
			c.early = true
		} else if e.Now && len(c.asked) == 0 {
			c.asked = append(c.asked, Request{})
		}
	case Throttled:
		c.pace.throttle = e.Gap
	case Asked:
		c.asked = append(c.asked, e.Request)
	case FirstBy:
		c.firstBy = e.At
	case Acked:
		actions = c.acknowledge(now, e)
	case Committed:
		actions = append(actions, Complete{ID: c.open.ID, DelayFetches: c.open.fetchDelay(now)})
		c.commit(now, e.Number)
	case Published:
		c.publish(e)
	case Settled:
		c.unsettled = false
	case Cancelled:
		c.ended = true
	case Ticked:
		actions = c.checkTimeout(now)
	}
	return append(actions, c.triggerIfDue(now)...)
}

// acknowledge handles a worker's response to the open trigger, and ignores stale ones.
func (c *Coordinator) acknowledge(now time.Time, e Acked) []Action {
	if c.open == nil || e.Ack.Trigger != c.open.ID {
		return nil
	}
	if e.Ack.Error != "" {
		return c.decline(now, e.Ack.Error)
	}
	c.open.Acks[e.Worker] = e.Ack
	if len(c.open.Acks) < len(c.workers) {
		return nil
	}
	return []Action{Commit{Epoch: c.open}}
}

// checkTimeout fails the attempt if the open epoch has timed out.
func (c *Coordinator) checkTimeout(now time.Time) []Action {
	if c.open == nil {
		return nil
	}
	if limit := c.open.Started.Add(EpochTimeout); now.Before(limit) {
		return []Action{Wake{At: limit}}
	}
	missing := c.Unacknowledged()
	c.open, c.ended = nil, true
	return []Action{GiveUp{Reason: fmt.Sprintf("%s did not acknowledge within %v", strings.Join(missing, " and "), EpochTimeout)}}
}

// missing returns the workers that have not acknowledged the open epoch.
func (c *Coordinator) Unacknowledged() []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(c.workers)), func(w string) bool { return c.open.Acks[w] != nil })
}

// decline aborts the open epoch. Its changes become part of the next one.
func (c *Coordinator) decline(now time.Time, reason string) []Action {
	failed := c.open
	c.open = nil
	c.declines++
	c.lastDecline = reason
	if c.declines >= maxDeclines || failed.Request.Final {
		c.ended = true
		return []Action{GiveUp{Reason: reason}}
	}
	if failed.Request.Version != 0 || failed.Request.Savepoint { // the request still needs a commit
		c.asked = append([]Request{failed.Request}, c.asked...)
	}
	c.wantSince, c.urgent, c.prompt, c.lone, c.awaited = now, true, true, false, true // replies may be waiting
	return []Action{Abort{ID: failed.ID, Reason: reason}}
}

// publish notes that a lane has published everything up to an epoch.
func (c *Coordinator) publish(e Published) {
	c.countLane(e.Lane, -1)
	defer c.countLane(e.Lane, 1)
	owed := c.unpublished[e.Lane]
	for len(owed) > 0 && owed[0].number <= e.Number {
		owed = owed[1:]
		c.unsettled = true
	}
	if c.unpublished[e.Lane] = owed; len(owed) == 0 {
		delete(c.unpublished, e.Lane)
	}
}

// CommittedAt returns the commit time of an outbox that is still unpublished.
func (c *Coordinator) CommittedAt(lane string, number uint64) (time.Time, bool) {
	for _, d := range c.unpublished[lane] {
		if d.number == number {
			return d.since, true
		}
	}
	return time.Time{}, false
}

// CanSave reports whether a savepoint's epoch is in progress or can still be triggered.
func (c *Coordinator) CanSave() bool { return !c.ended || c.open != nil && c.open.Request.Savepoint }

// commit records the outboxes and the cost of the committed epoch.
func (c *Coordinator) commit(now time.Time, number uint64) {
	var cost time.Duration
	c.unsettled = false
	for _, ack := range c.open.Acks {
		cost += ack.Cost
		for _, lane := range ack.Lanes {
			c.drains[lane.ID] = ack.Drain
			if lane.Published < c.newest[lane.ID] && len(c.unpublished[lane.ID]) == 0 { // published after the acknowledgement
				c.unsettled = true
			}
			if lane.Output {
				c.newest[lane.ID] = number
				c.unpublished[lane.ID] = append(c.unpublished[lane.ID], outbox{number, now})
			}
		}
	}
	c.recountLanes()
	c.floor = min(time.Duration(float64(cost)/(cpuShare*float64(c.cores))), maxFloor)
	c.ended = c.ended || c.open.Request.Final // a cancel may have come while it was open
	c.quiescence.committed(c.open)
	c.open, c.declines = nil, 0
}

// triggerIfDue triggers an epoch if one is due, or schedules the next check.
func (c *Coordinator) triggerIfDue(now time.Time) []Action {
	if c.open != nil || c.ended || c.backlog() {
		return nil
	}
	due, any := c.due()
	if !c.firstBy.IsZero() && (!any || c.firstBy.Before(due)) {
		due, any = c.firstBy, true
	}
	if !any {
		if !c.unsettled || len(c.unpublished) > 0 {
			return nil
		}
		if at := c.last.Add(settleAfter); now.Before(at) {
			return []Action{Wake{At: at}}
		}
		return []Action{Settle{}}
	}
	if due = c.paced(now, due); now.Before(due) {
		return []Action{Wake{At: due}}
	}
	c.open = &Epoch{ID: c.next, Acks: map[string]*wire.Acknowledge{}, Started: now, unhurried: c.unhurried(now)}
	c.next++
	if c.onlyOutputWaits() {
		c.output.spend(now)
	}
	c.open.Request = c.nextRequest()
	c.last, c.early, c.firstBy = now, false, time.Time{}
	c.wantSince, c.urgent, c.prompt, c.lone, c.awaited = time.Time{}, false, false, false, false
	return []Action{Trigger{ID: c.open.ID, Request: c.open.Request}}
}

// due returns the time of the next epoch, or false if none is needed.
func (c *Coordinator) due() (time.Time, bool) {
	pause := c.last.Add(time.Duration(c.declines) * declineBackoff)
	switch {
	case c.declines > 0 && (len(c.asked) > 0 || !c.wantSince.IsZero()):
		return pause, true
	case len(c.asked) > 0:
		return c.quiescence.due(c.last), true
	case c.wantSince.IsZero():
		return time.Time{}, false
	case c.early:
		return time.Time{}, true
	case c.interval > 0:
		return c.last.Add(c.interval), true
	case !c.urgent:
		return later(c.wantSince.Add(quietAfter), c.last.Add(c.floor)), true
	}
	var due time.Time
	if !c.lone {
		due = c.last.Add(c.floor)
	}
	if c.onlyOutputWaits() {
		due = later(due, c.output.next())
	}
	return due, true
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Open returns the epoch in progress, or nil.
func (c *Coordinator) Open() *Epoch { return c.open }

// LastTrigger returns the ID of the latest trigger. All earlier ones are decided.
func (c *Coordinator) LastTrigger() uint64 { return c.next - 1 }

// Uncommitted reports whether an epoch is wanted or in progress, and can still commit.
func (c *Coordinator) Uncommitted() bool {
	return c.open != nil || !c.ended && (len(c.asked) > 0 || !c.wantSince.IsZero())
}

// CommittedAfter reports whether the last decided epoch is committed, and has a later trigger.
func (c *Coordinator) CommittedAfter(trigger uint64) bool {
	decided := c.LastTrigger()
	if c.open != nil {
		decided--
	}
	return decided > trigger && c.declines == 0
}

// Failures returns the number of consecutive failed epochs, and the cause of the last.
func (c *Coordinator) Failures() (int, string) { return c.declines, c.lastDecline }

// Recovered records how many outboxes recovery published. A manifest has yet to record them.
func (c *Coordinator) Recovered(outboxes int) { c.unsettled = outboxes > 0 }

// Publishing reports whether any committed outbox is unpublished.
func (c *Coordinator) Publishing() bool { return len(c.unpublished) > 0 }

// LanePublishing reports whether the lane has an unpublished outbox.
func (c *Coordinator) LanePublishing(lane string) bool { return len(c.unpublished[lane]) > 0 }

// OldestUnpublished returns the number and commit time of the oldest unpublished outbox, if any.
func (c *Coordinator) OldestUnpublished() (number uint64, committed time.Time, ok bool) {
	for _, pending := range c.unpublished {
		if !ok || pending[0].number < number {
			number, committed, ok = pending[0].number, pending[0].since, true
		}
	}
	return number, committed, ok
}
