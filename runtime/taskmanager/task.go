package taskmanager

import (
	"context"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/exchange"
	"github.com/weir-run/weir/runtime/taskmanager/internal/executor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/runtime/taskmanager/internal/inspect"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
)

const (
	// outputLimit is how much output may wait, for the commit point or for a broker, before the ingress is held back: an
	// outage of the broker then fills no memory.
	outputLimit = 32 << 20
	// callLimit is how much a task may hold before requests are turned away: above everything that holds ingresses back, so
	// that these yield first.
	callLimit = 64 << 20
)

// task is the loop that owns one range of key groups. All fields belong to its goroutine but for what stats says.
type task struct {
	scope  *scope.Scope
	looked uint64 // invocations at the Manager's last idle check; belongs to the Manager
	worker *worker

	wake     chan struct{} // capacity 1: inbox, commands and ingresses signal it
	inbox    *wire.Inbox[[]byte]
	commands *wire.Inbox[command]

	queue    *queue.Queue
	spill    *queue.Store
	exchange *exchange.Exchange
	lap      int // place in the mailbox that was its end when delayed messages were sent last, see sendDue
	frames   [][]byte
	orders   []command

	state     *keyed.Store
	broadcast *keyed.Broadcaster
	executor  *executor.Executor
	upcoming  *executor.Instances
	glances   []*wire.Query
	timers    *timers.Index

	ingress *ingress.Reader
	output  *output.Buffer

	history    *inspect.History
	inspector  *inspect.Server
	sealed     *snapshot.Snapshot // waits for barriers
	wanted     bool               // the JobManager knows that something changed
	urgent     bool               // and that something waits
	pressing   bool               // and that this is an answer
	account    *quota.Account
	reclaiming reclaiming
	stopped    bool // a final barrier has passed
	broken     bool // its loop has ended in the middle of something
	yielder    yielder
	meter      *monitor.Meter  // nil: nothing is measured
	tracer     *monitor.Tracer // nil: nothing is traced
}

// command is an order of the worker to a task.
type command struct {
	barrier wire.Barrier        // seal when Trigger is not 0
	message *functions.Message  // enqueue
	acked   *output.Batch       // at-least-once output that the broker has
	ready   *executor.Instances // modules for an upcoming switch
	spilled *queue.Event        // a segment was written or read
	rest    bool                // give back what the next batch makes again
	crowds  bool                // give up memory for state that others need
	glance  *wire.Query         // for what is committed
}

// run is the task's loop. It returns nil after a final barrier, or when ctx is done.
func (t *task) run(ctx context.Context) error {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	t.meter.Start(ctx)
	t.tracer.Start(ctx)
	defer func() { t.account.Close(time.Now().UnixMilli()) }()
	t.yielder.resume(0)
	defer t.yielder.close()
	began := time.Now()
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
			t.yielder.pace(now)
			continue
		}
		timer.Reset(t.account.Wait(t.wait()))
		t.meter.Pause(t.hasRoom())
		select {
		case <-t.wake:
		case <-timer.C:
		case <-ctx.Done():
		}
		t.meter.Resume()
		t.yielder.resume(0)
	}
	return nil
}

// wait is how long the task may sleep when nothing wakes it.
func (t *task) wait() time.Duration {
	if t.stopped || t.held() { // others have to pass the last barrier, or what is due would not run
		return idleWait
	}
	wait := t.queue.Wait(t.scope.Steady, t.reclaiming.wait(t.scope.Steady))
	switch {
	case t.takesMessages():
		wait = t.timers.Wait(t.scope.Now, wait)
	case t.roomForLate():
		wait = t.timers.Wait(t.scope.Now-lateMillis, wait)
	}
	return wait
}

// turn is one round of the loop: control, frames of other tasks, delayed messages, due retries, one batch per module, ingress,
// flush.
func (t *task) turn() error {
	t.obey()
	if err := t.takeGlances(); err != nil {
		return err
	}
	if err := t.receive(); err != nil {
		return err
	}
	if t.stopped {
		return nil
	}
	if t.ingress.CheckStarts() {
		t.worker.want(wire.Want{Now: true})
	}
	t.ingress.CheckEnd()
	if err := t.reclaim(); err != nil {
		return err
	}
	t.account.Settle(t.scope.Now, t.scope.Stats.StateBytes.Load())
	if err := t.process(); err != nil {
		return err
	}
	t.tell() // of what the records that follow change, the next turn tells: then their messages have run
	if t.hasRoom() {
		if err := t.ingress.Poll(t.held()); err != nil {
			return err
		}
	}
	t.output.UpdateStats()
	t.exchange.Flush()
	t.output.Flush(t.transmit)
	t.exchange.GrantCredit()
	t.scope.Worked = t.queue.Spill() || t.scope.Worked
	t.scope.Worked = t.exchange.Spill() || t.scope.Worked
	t.scope.Stats.Held.Store(int64(t.queue.Bytes() + t.queue.ParkedBytes() + t.exchange.QueuedBytes() + t.output.Bytes()))
	t.meter.Publish()
	if !t.scope.Worked { // else the next turn does
		t.tell()
	}
	return nil
}

// hasRoom tells that the ingress is not to be held back. What lifts it makes another turn.
func (t *task) hasRoom() bool {
	return t.takesMessages() && !t.account.IngressPaused() && t.timers.Due() > t.scope.Now-lateMillis
}

// takesMessages tells that nothing waits in such amounts that more is to stay where it is: in the ingress, or in the state until
// it is due. A quota holds the ingress only, since what is delayed is in the job already, and may be what takes state away.
func (t *task) takesMessages() bool { return t.queue.Bytes() < queue.IngressLimit && t.flows() }

// flows tells the same, but for the mailbox.
func (t *task) flows() bool { return t.queue.ParkedBytes() < queue.ParkedLimit && t.drains() }

// drains tells the same of output alone.
func (t *task) drains() bool {
	return !t.exchange.Congested() && t.output.RecordBytes() < outputLimit
}

// obey carries out the worker's orders.
func (t *task) obey() {
	t.orders = t.commands.Take(t.orders)
	for i, c := range t.orders {
		t.orders[i] = command{}
		t.scope.Worked = true
		switch {
		case c.message != nil:
			t.account.Charge(quota.IngressBytes, int64(len(c.message.Key)+len(c.message.Value)))
			t.queue.Append(c.message)
		case c.acked != nil:
			t.output.Acknowledge(c.acked)
		case c.ready != nil:
			t.upcoming.Close() // one that was prepared and not switched to
			t.upcoming = c.ready
		case c.spilled != nil:
			t.spill.Handle(c.spilled)
		case c.rest:
			t.rest()
			t.reclaiming.asked = t.reclaiming.asked || t.timers.Used() // timers that have come leave memory behind
		case c.crowds:
			t.reclaiming.asked = true
		case c.glance != nil:
			t.glances = append(t.glances, c.glance)
		case c.barrier.Trigger > t.scope.Trigger:
			t.seal(c.barrier)
		}
	}
}

// tell lets the JobManager know, at most three times per epoch, that there is something to commit.
func (t *task) tell() {
	switch awaited := t.output.HasReplies() && t.worker.lanes.PacesEpochs(t.scope.Plan.Job); {
	case t.output.AwaitsCommit() && !t.urgent, awaited && !t.pressing:
		t.urgent, t.wanted, t.pressing = true, true, awaited
		t.worker.want(wire.Want{Urgent: true, Lone: t.abreast(), Awaited: awaited})
	case t.scope.Dirty && !t.wanted:
		t.wanted = true
		t.worker.want(wire.Want{})
	}
}

// abreast says that nothing else is queued: neither here nor, beyond what the next turn takes, where records come from.
func (t *task) abreast() bool {
	return t.queue.Bytes() == 0 && t.scope.Stats.Lag.Load() <= ingress.PollRecords
}

// receive handles the frames that other tasks have sent.
func (t *task) receive() error {
	t.frames = t.inbox.Take(t.frames)
	for i, b := range t.frames {
		t.frames[i] = nil
		frame, ok, err := t.exchange.Receive(b)
		switch {
		case err != nil:
			return err
		case !ok:
			t.scope.Stats.Stale.Add(1)
			continue
		case frame.Kind == wire.FrameData:
			t.scope.Changed()
		case frame.Kind == wire.FrameBarrier:
			t.receiveBarrier(int(frame.From), frame.Barrier())
		}
		t.scope.Worked = true
	}
	return nil
}
