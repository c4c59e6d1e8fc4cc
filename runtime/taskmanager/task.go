package taskmanager

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/mapindex"
	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/eventtime"
	"github.com/weir-run/weir/runtime/taskmanager/internal/exchange"
	"github.com/weir-run/weir/runtime/taskmanager/internal/executor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/runtime/taskmanager/internal/inspect"
	"github.com/weir-run/weir/runtime/taskmanager/internal/kept"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/live"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/restore"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// idleWait is how long a task with nothing due sleeps. Events wake it, so any long time will do.
const idleWait = time.Hour

// task is the loop that drives the components of one range of key groups. Its fields belong to its
// goroutine. Other goroutines use only inbox, commands, history and scope.Stats, and the methods
// that the components document as safe.
type task struct {
	worker *worker
	scope  *scope.Scope

	wake     chan struct{}       // capacity 1; signalled by inbox, commands and the ingresses
	inbox    *wire.Inbox[[]byte] // frames from other tasks
	commands *wire.Inbox[command]
	spareBuffers
	epochState

	ingress    *ingress.Reader
	timerWait  *ingress.CatchUp
	keeper     *kept.Writer
	replayer   *kept.Replayer
	queue      *queue.Queue
	spill      *queue.Store
	exchange   *exchange.Exchange
	timers     *timers.Index
	clock      *eventtime.Clock
	executor   *executor.Executor
	state      *keyed.Store
	broadcast  *keyed.Broadcaster
	output     *output.Buffer
	calls      *outbound.Dispatcher
	inspector  *inspect.Server
	history    *inspect.History
	account    *quota.Account
	work       workCount
	meter      *monitor.Meter
	tracer     *monitor.Tracer
	reclaiming reclaiming
	warmth     warmth
	memory     taskMemory
	growth     growth
	timerHold  timerHold

	views       *live.Evaluator
	subscribers *live.Board

	upcoming       *guest.Instances // of the version that a barrier will switch to
	committedReads []*wire.Query
	lateAfter      int  // queue position to reach before more late messages are sent
	hasErasures    bool // the state may have the markers of erased requests
	broken         bool // the loop failed, so the state may be inconsistent
}

// epochState is a task's place in the checkpoint protocol.
type epochState struct {
	sealed    *snapshot.Snapshot // waits for the other tasks' barriers
	requested urgency            // of the checkpoint requested for the open epoch
	wants     *wantFilter        // shared by the worker's tasks; optional
	catchUp   catchUp
	alignment alignment
	nextRound *alignRound // begins in this turn
	stopped   bool        // the final barrier has passed
	closed    atomic.Bool // stopped, for other goroutines
	paused    bool        // see wire.Trigger.Pause

	reportedFull bool // in the open epoch
	backlog      abortedBacklog

	letterChanges []*letterChange // to apply in the open epoch
	refused       []*refusalBatch
}

// spareBuffers alternate with the buffers of a task's inboxes.
type spareBuffers struct {
	frames [][]byte
	taken  []command
}

// command is a request from another goroutine. At most one field is set; an empty command only
// causes a turn.
type command struct {
	barrier       wire.Barrier       // seal, if Trigger is not 0
	message       *functions.Message // enqueue
	acked         *output.Batch      // the broker has stored this at-least-once output
	upcoming      *guest.Instances   // instances for the next version
	spilled       *queue.Event       // a segment was written or read
	rest          bool               // release instances and buffers
	reclaim       bool               // release state memory that other tasks need
	committedRead *wire.Query
	closeLetters  *letterChange
	align         *alignRound
	sentOnce      int // bytes of at-most-once output that have left
	refused       *refusalBatch
	pause         *bool
	eventTime     *checkpoint.EventTime
	loads         *checkpoint.Loads
}

// run is the task's loop. It returns nil after a final barrier, or when ctx is done.
func (t *task) run(ctx context.Context) error {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	t.scope.Load.Clock.Resume()
	t.meter.Start(ctx)
	t.tracer.Start(ctx)
	defer func() { t.account.Close(time.Now().UnixMilli()) }()
	defer t.subscribers.Close()
	defer t.calls.Close()
	defer t.executor.Close()
	if err := t.output.Letters.Open(t.state.Backend); err != nil {
		return err
	}
	if err := t.calls.Restore(); err != nil {
		return err
	}
	t.growth.gauge.Open()
	defer t.growth.gauge.Close()
	t.scope.CPU.Join(t.worker.manager.cpu, t.scope.Plan.Job.Namespace, &t.scope.Load.Clock)
	defer t.scope.CPU.Leave()
	t.scope.CPU.Resume()
	began := time.Now()
	t.timerWait.Begin(began.UnixMilli())
	defer t.timers.Release()
	for ctx.Err() == nil {
		t.scope.Worked = false
		now := time.Now()
		t.scope.Now, t.scope.Steady = now.UnixMilli(), now.Sub(began).Milliseconds()
		if err := t.turn(); err != nil {
			return err
		}
		if t.stopped && t.sealed == nil {
			return nil
		}
		if t.scope.Worked {
			t.scope.CPU.Pace(now)
			continue
		}
		t.beginProbation()
		timer.Reset(t.account.Wait(t.wait()))
		t.scope.Load.Clock.Pause(t.hasRoom())
		t.scope.CPU.Release()
		select {
		case <-t.wake:
		case <-timer.C:
		case <-ctx.Done():
		}
		t.catchUp.idle += time.Since(now)
		t.scope.Load.Clock.Resume()
		t.scope.CPU.Resume()
	}
	return nil
}

// wait returns how long the task may sleep if nothing wakes it.
func (t *task) wait() time.Duration {
	if t.stopped || t.blocked() { // nothing that becomes due could run
		return idleWait
	}
	wait := t.timerWait.Wait(t.queue.Wait(t.scope.Steady, t.growth.wait(t.reclaiming.wait(t.scope.Steady))))
	wait = t.views.Wait(t.clock.Wait(t.executor.Remote.Wait(t.ingress.Wait(t.calls.Wait(wait)))))
	switch {
	case t.scope.HeldAt != 0:
		wait = min(wait, outbound.RetryScan)
	case t.takesMessages():
		wait = t.timerSleep(wait)
	case t.roomForLate():
		wait = t.timers.Wait(t.scope.Now-lateMillis, wait)
	}
	return wait
}

// turn is one round of the loop: commands, frames, queued messages, ingresses, then output.
func (t *task) turn() error {
	wallClock := t.scope.Now
	if target := t.scope.Plan.Shadow; target != nil {
		t.scope.Now = target.Now
	}
	t.runCommands()
	if err := t.serveCommittedReads(); err != nil {
		return err
	}
	if err := t.receive(); err != nil {
		return err
	}
	if t.stopped {
		return nil
	}
	if err := t.beginRound(); err != nil {
		return err
	}
	t.checkSources()
	if err := t.updateLetters(); err != nil {
		return err
	}
	if err := t.reclaim(); err != nil {
		return err
	}
	t.account.Settle(wallClock, max(t.growth.state-t.output.Letters.LateStateBytes(), 0))
	t.checkRoom()
	if err := t.process(); err != nil {
		return err
	}
	t.requestCheckpoint() // changes by the records below are reported next turn, after their messages have run
	if t.hasRoom() && !t.timersFirst() {
		if err := t.ingress.Poll(t.blocked()); err != nil {
			return err
		}
	}
	if err := t.calls.Settle(); err != nil {
		return err
	}
	t.executor.ResumeSleeps()
	if !t.aligning() {
		t.calls.ReadParts()
	}
	if err := t.output.Letters.Flush(); err != nil {
		return err
	}
	if err := t.output.DryRun.Flush(); err != nil {
		return err
	}
	t.tickEventTime()
	t.output.UpdateStats()
	t.exchange.Flush()
	t.output.Flush(t.transmit)
	t.exchange.GrantCredit()
	t.scope.Worked = t.queue.Spill() || t.scope.Worked
	t.scope.Worked = t.exchange.Spill() || t.scope.Worked
	t.publishHeld()
	t.measureMemory()
	t.finishRound()
	if !t.scope.Dirty && t.queue.Bytes() == 0 {
		t.worker.gateway.usage.Finish(t.takeWork())
	}
	t.meter.Publish()
	t.scope.Load.Publish()
	if !t.scope.Worked { // otherwise the next turn does
		t.requestCheckpoint()
	}
	return nil
}

// checkSources notes the sources that have found their start, finished a load or a replay, or ended.
func (t *task) checkSources() {
	if started, loaded := t.ingress.CheckStarts(), t.ingress.CheckLoads(); started || loaded {
		t.worker.want(wire.Want{Now: true})
	}
	t.advanceReplay()
	t.ingress.CheckEnd()
}

// runCommands carries out the pending commands.
func (t *task) runCommands() {
	t.taken = t.commands.Take(t.taken)
	for i, c := range t.taken {
		t.taken[i] = command{}
		t.scope.Worked = true
		switch {
		case c.message != nil:
			t.account.Charge(quota.IngressBytes, int64(len(c.message.Key)+len(c.message.Value)))
			t.admit(c.message)
			t.countCall(c.message)
		case c.acked != nil:
			t.output.Acknowledge(c.acked)
		case c.sentOnce > 0:
			t.output.SentOnce(c.sentOnce)
		case c.align != nil:
			t.nextRound = c.align
		case c.upcoming != nil:
			t.upcoming.Close() // a version that was prepared but never activated
			t.upcoming = c.upcoming
		case c.spilled != nil:
			t.spill.Handle(c.spilled)
		case c.rest:
			t.rest()
			t.reclaiming.asked = t.reclaiming.asked || t.timers.Used() // fired timers leave free memory in the backend
		case c.eventTime != nil:
			t.clock.Commit(c.eventTime)
		case c.loads != nil:
			t.commitLoads(*c.loads)
		case c.reclaim:
			t.reclaiming.asked = true
		case c.closeLetters != nil:
			t.letterChanges = append(t.letterChanges, c.closeLetters)
		case c.pause != nil:
			t.advanceReplay() // so that a pause that ends here does not count as a stall
			t.paused = *c.pause
		case c.refused != nil:
			t.refused = append(t.refused, c.refused)
		case c.committedRead != nil:
			t.committedReads = append(t.committedReads, c.committedRead)
		case c.barrier.Trigger > t.scope.Trigger:
			t.seal(c.barrier)
		}
	}
}

// receive handles the frames that other tasks have sent.
func (t *task) receive() error {
	if t.timersFirst() {
		t.scope.Worked = true
		t.scope.Changed() // even a stale alarm keeps the round from ending
		return nil
	}
	t.frames = t.inbox.Take(t.frames)
	for i, b := range t.frames {
		t.frames[i] = nil
		if err := t.receiveFrame(b); err != nil {
			return err
		}
	}
	return nil
}

// process runs at most one batch per module: timers first, then retries, then the queue.
func (t *task) process() error {
	if err := t.checkSpillLimit(); err != nil || t.blocked() {
		return err
	}
	if err := t.views.Turn(); err != nil { // first, while the state is still that of the last seal
		return err
	}
	if err := t.calls.Turn(); err != nil {
		return err
	}
	t.executor.Reset()
	if err := t.sendDue(); err != nil {
		return err
	}
	t.scope.Worked = t.queue.Release(t.scope.Steady) || t.scope.Worked
	t.expedite()
	control, err := t.executor.RunQueued(t.ingress.BatchLimit())
	if err != nil {
		return err
	}
	if err := t.serveControl(control); err != nil {
		return err
	}
	t.executor.Recycle()
	return t.executor.Remote.Turn()
}

// sendDue sends due delayed messages, earliest first, while there is room. The batches must be
// empty.
//
// Timers bypass the queue, and retries return to its front. Both wait until the previously released
// retries have run, and then timers go first. So a timer never overtakes an older, parked timer of
// its address, and functions that keep failing cannot starve timers.
func (t *task) sendDue() error {
	if t.queue.Released() > 0 {
		return nil
	}
	cutoff := t.timerCutoff()
	for range ingress.PollRecords / timers.Burst {
		if t.timers.Due() > cutoff || !t.takesMessages() && !t.takesLate() {
			break
		}
		var room [timers.Burst]timers.Alarm
		batched, err := t.executor.Fire(t.timers, t.timers.Next(cutoff, room[:]))
		if err != nil {
			return err
		}
		t.lateAfter = t.queue.End()
		if batched { // run the batches before adding more timers
			break
		}
	}
	if err := t.fireEventTimers(); err != nil {
		return err
	}
	return t.timers.Prune(t.state, t.scope.Now)
}

// serveControl handles the state reads and broadcast changes that were dequeued with a batch.
func (t *task) serveControl(messages []functions.Message) error {
	if len(messages) == 0 {
		return nil
	}
	served := false
	for i := range messages {
		var err error
		if m := &messages[i]; m.Kind == functions.KindChange {
			err = t.broadcast.Receive(m)
		} else if m.Kind == functions.KindRequest && t.scope.Plan.Functions[m.Target].Step {
			err = t.ingress.Inject(m)
		} else if m.Kind == functions.KindRequest {
			served, err = true, t.serveReadOnly(m)
		} else if t.queue.Migrating() && functions.Ext(m.Ext, functions.TagErase) != nil {
			t.queue.Append(m) // it confirms migrations, so it must follow their next steps
		} else {
			served, err = true, t.inspector.Serve(m)
		}
		if err != nil {
			return err
		}
	}
	if served {
		t.scope.CPU.HandOver()
	}
	if err := t.state.Trim(); err != nil {
		return err
	}
	return t.broadcast.Flush()
}

// serveCommittedReads answers the pending queries for committed state.
func (t *task) serveCommittedReads() error {
	if len(t.committedReads) == 0 {
		return nil
	}
	read := false
	for i, q := range t.committedReads {
		t.committedReads[i] = nil
		answer := &wire.Answer{Attempt: t.worker.attempt, ID: q.ID, Problem: "the task does not have the committed state in memory"}
		known, err := t.inspector.ReadCommitted(q, answer)
		if err != nil {
			return err
		}
		read = read || known
		t.worker.send(answer)
	}
	t.committedReads = t.committedReads[:0]
	t.scope.CPU.HandOver()
	if !read {
		return nil
	}
	return t.state.Trim()
}

// observe publishes the state's size and schedules the removal of expired entries.
func (t *task) observe() {
	s := t.state.Stats()
	t.reclaiming.history = t.state.State(history.State).Keys
	t.scope.Stats.Keys.Store(s.Keys - t.state.State(deadletter.State).Keys - t.state.State(mapindex.State).Keys - t.reclaiming.history)
	t.measureState(s.Bytes)
	t.meter.MeasureState(t.state)
	t.planReclaim()
}

// rest releases an idle task's instances and buffers.
func (t *task) rest() {
	if t.queue.Bytes() > 0 {
		return // work has arrived since the Manager looked
	}
	t.executor.Release()
	t.ingress.Shrink()
	t.queue.Shrink()
	t.timers.Shrink()
	t.state.Shrink()
	t.scope.CPU.Shrink()
}

func (t *task) restorable() *restore.State {
	return &restore.State{Task: t.scope.ID, Backend: t.state.Backend, Timers: t.timers}
}
