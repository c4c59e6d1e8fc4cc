// Package workflows connects the journal of sdk/workflow to a task; see Driver.
package workflows

import (
	secure "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/stacktrace"
	"github.com/weir-run/weir/internal/shared/shape"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// maxEvents limits the events of one guest call.
	maxEvents = 4 * batch.MaxMessages
	// maxTurns is the number of turns after which a run with a backlog lets other work go first.
	maxTurns = 2 * batch.MaxMessages
	// fuelPerNanosecond approximates how functions/wasm converts a module's time limit.
	fuelPerNanosecond = 4
)

// Driver runs the workflows of one task, on the task's goroutine.
//
// Messages for a workflow never reach the guest, and are never parked for a retry. They become inputs
// of the run's machine, and the Driver then calls the guest with the activations of all runs that can
// advance. Between batches a run exists only as keyed state, timers and messages, so checkpoints,
// rollbacks and rescaling need nothing from the Driver.
type Driver struct {
	effects.Task
	// FiredEarly gets the timer of a sleep that another event has ended, and can add tags.Quiet to it.
	FiredEarly func(name []byte, d *timers.Delayed) error

	effects *effects.Applier
	guest   *guest.Runner
	inputs  batch.Batch         // the messages that Take has taken
	part    batch.Batch         // some of them
	input   batch.Batch         // a single one
	call    guest.Call          // the activations
	code    *checkpoint.RunCode // that call goes to; nil for the current module
	applied int                 // number of staged ops that have been carried out

	runs   [batch.MaxMessages]run
	active []*run // those that may be able to advance
	called []*run // by group of call
	budget int    // events per call, adapted to their fuel
	random *rand.ChaCha8
	err    error // a backend failure, which ends the attempt

	admission  admission
	tallies    workflow.Tallies
	replays    replayGate
	fullRuns   map[uint64]share.Tally        // by address hash; see run.withinShare
	readers    map[uint64]reader             // likewise
	bookmarks  map[uint64]*workflow.Bookmark // likewise
	types      map[input]*shape.Shape        // see reader
	readTypes  map[string]*shape.Shape       // by description; see readType
	backlogged map[uint64]bool               // by run ID: the message of run.readLater is in the queue

	memory      scratch.Arena // lives for one runBatch
	activations scratch.Arena // lives for one call
	entries     []statestore.Entry
	ext         []byte
}

// New returns a Driver.
func New(a *effects.Applier, r *guest.Runner) *Driver {
	var seed [32]byte
	_, _ = secure.Read(seed[:]) // never fails
	return &Driver{
		Task: a.Task, effects: a, guest: r, budget: batch.MaxMessages, random: rand.NewChaCha8(seed),
		admission: admission{calling: map[uint64]int64{}}, replays: replayGate{slots: map[uint64]slot{}, limit: maxCalling},
		backlogged: map[uint64]bool{}, bookmarks: map[uint64]*workflow.Bookmark{}, types: map[input]*shape.Shape{},
	}
}

// runBatch handles a batch of messages for the workflows of one module, and writes their state.
func (d *Driver) runBatch(module int, b *batch.Batch) error {
	d.effects.Begin()
	d.memory.Recycle()
	d.Output.Running = b.Messages[:b.Len]
	defer func() { d.Output.Running, d.effects.Writer = nil, 0 }()
	if err := d.load(b); err != nil {
		return err
	}
	for i, r := range d.active {
		r.loadPast()
		r.beginBatch()
		for at := b.Groups[i].First; at >= 0; at = b.Next[at] {
			if err := r.receiveLinked(&b.Messages[at]); err != nil {
				return err
			}
		}
		for at := b.Groups[i].First; at >= 0 && d.Scope.CatchUp.Active; at = b.Next[at] {
			r.message.Ext = d.Scope.CatchUp.Inherit(r.message.Ext, b.Messages[at].Ext)
		}
		if d.Scope.Secret != nil {
			if err := r.inheritEra(b, &b.Groups[i]); err != nil {
				return err
			}
		}
		r.message.Time = r.machine.Run.EventTime // whichever input woke the run
		r.caughtUp = r.machine.Run.Entries + uint32(len(r.machine.Run.Inbox))
		if !r.dryRun {
			r.decide()
		}
	}
	if err := d.advance(module); err != nil {
		return err
	}
	for i := range b.NumGroups {
		r := &d.runs[i]
		r.conclude()
		r.noteStop()
		r.savePast()
		r.machine.Save()
		d.err = errors.Join(d.err, r.sharePause())
		d.admission.note(r, d.Scope.Steady)
		d.replays.note(&r.machine.Run)
		r.release()
	}
	if d.err != nil {
		return d.err
	}
	if err := d.effects.Flush(0); err != nil {
		return err
	}
	return d.Calls.SaveStopped()
}

// conclude responds to the batch's requests, and reports the end of the run.
func (r *run) conclude() {
	err := r.respond()
	r.driver.err = errors.Join(r.driver.err, err)
	r.waiting, r.resuming, r.querying = r.waiting[:0], r.resuming[:0], r.querying[:0]
	r.returnLink()
	r.reportEnd()
}

// release undoes load.
func (r *run) release() {
	if r.machine.Run.Status == workflow.Paused {
		r.driver.Scope.PausedRuns++
	}
	r.driver.Scope.Code.Note(r.listed(), &r.machine.Run, 1)
	r.machine.Run = workflow.Run{}
	if len(r.values) > readAhead {
		r.values = nil // clearing a large map stays slow
	}
	clear(r.values)
}

// load reads the heads of a batch's runs in one backend call.
func (d *Driver) load(b *batch.Batch) error {
	p := d.Scope.Plan
	d.active, d.entries = d.active[:0], d.entries[:0]
	for i := range b.NumGroups {
		g, r := &b.Groups[i], &d.runs[i]
		r.driver, r.function, r.message, r.hash, r.group = d, &p.Functions[g.Target], *b.First(g), g.Hash, functions.GroupOf(g.Hash, d.Scope.Groups)
		r.machine.Key, r.turns, r.input = r.message.Key, 0, b.First(g)
		r.machine.Host, r.machine.Config, r.machine.Tallies = r, configOf(p, r.function), &d.tallies
		if r.values == nil {
			r.values = map[workflow.ID][]byte{}
		}
		r.locate(scratch.Extend(&d.entries), workflow.ID{})
		d.active = append(d.active, r)
	}
	if len(d.State.Fitting(d.entries)) < len(d.entries) {
		return guest.ErrSplit
	}
	if err := d.State.Read(d.Scope.Now, d.entries); err != nil {
		return err
	}
	for i, r := range d.active {
		r.remember(workflow.ID{}, &d.entries[i])
		if err := r.machine.Load(); err != nil {
			return fmt.Errorf("workflow %s, key %.255q: %w", r.function.Name, r.message.Key, err)
		}
		r.stopped, r.passed, r.turn = inputlog.Stop{}, inputlog.Stop{}, turn{loaded: r.machine.Run.Steps}
		r.stopped = r.stop()
		r.applyRules()
		r.finished, r.dryRun, r.unmoved = r.machine.Run.Status.Finished(), true, nil
		if r.machine.Run.Status == workflow.Paused {
			d.Scope.PausedRuns-- // release counts it again if it stays paused
		}
		d.Scope.Code.Note(r.listed(), &r.machine.Run, -1)
		if err := r.loadPause(); err != nil {
			return err
		}
	}
	return nil
}

func configOf(p *plan.Plan, f *plan.Function) workflow.Config {
	limits := &p.Job.Workflows
	c := workflow.Config{
		MaxSteps: limits.MaxSteps, MaxBytes: limits.MaxJournal, Retention: limits.Retention.Milliseconds(), Secrets: p.Job.Secrets,
		Attempts: f.Retry.Attempts, Backoff: f.Retry.Backoff.Milliseconds(), MaxBackoff: f.Retry.MaxBackoff.Milliseconds(),
		Pin: p.Shadow == nil && p.Job.Bounded(), Ordered: f.Ordered, Code: f.Mark, Keeps: f.Keeps, DerivedKeys: true, Services: p.Job,
	}
	if f.Workflow != nil {
		c.Versions = f.Workflow.Versions
	}
	return c
}

// advance calls the guest until no run can advance. A trap counts against a run only if the call had
// a single event; otherwise the events run again in smaller calls.
func (d *Driver) advance(module int) error {
	call := d.guest.Try
	if d.Scope.KeepsOrder() {
		call = d.guest.Run
	}
	for ceiling := maxEvents; d.err == nil; {
		events := d.activate()
		if events == 0 {
			return nil
		}
		switch err := call(module, &d.call, nil); {
		case err != nil:
			return err
		case d.call.Trap == nil:
			used := float64(d.call.Fuel) / float64(max(1, fuelPerNanosecond*d.Scope.Plan.Job.Modules[module].Time))
			d.budget = max(1, min(ceiling, 2*d.budget, int(float64(events)/max(3*used, 1e-3))))
			for _, r := range d.called {
				r.accept(workflow.NextReply(&d.call.Result))
			}
		case events == 1 && guest.IsShortage(d.call.Trap):
			d.postpone(d.called[0])
		case events == 1:
			d.called[0].accept(nil, explainTrap(d.call.Trap.Error()))
		default:
			d.budget = max(1, events/4)
			ceiling = d.budget
			for _, r := range d.active {
				r.machine.Forget()
				r.trapped = true
			}
		}
	}
	return d.err
}

// postpone suspends a run that lacked memory, without using an attempt.
func (d *Driver) postpone(r *run) {
	r.machine.Forget()
	r.machine.Suspend(d.guest.ShortageDelay().Milliseconds())
	d.active = slices.DeleteFunc(d.active, func(other *run) bool { return other == r })
}

// explainTrap adds advice for a turn that ran out of fuel.
func explainTrap(trap string) error {
	if strings.Contains(stacktrace.Strip(trap), "fuel spent") {
		trap = "the code between two waits exceeded the time limit (if it starts many steps, use the SDK's map with a concurrency limit): " + trap
	}
	return errors.New(trap)
}

// activate fills d.call, and returns the number of events in it.
func (d *Driver) activate() (events int) {
	d.call.Reset()
	d.activations.Recycle()
	d.called = d.called[:0]
	alone := false
	d.active = slices.DeleteFunc(d.active, func(r *run) bool {
		crowded := r.machine.Misses() > 1 // other runs may be evicting it during its replay
		if alone || events >= d.budget || d.call.Full() || events > 0 && (crowded || r.listed() != d.code) {
			return false
		}
		if !r.ready() {
			return true
		}
		if !r.activated {
			d.Tracer.Resume(&r.message, r.input, r.machine.Run.Link)
		}
		at := len(d.activations)
		d.activations = r.machine.Activate(d.activations, d.budget-events)
		replayed, fresh := r.machine.Sent()
		events, r.turns, alone = events+max(replayed+fresh, 1), r.turns+fresh, crowded
		r.addActivation(d.activations[at:])
		d.called, r.activated = append(d.called, r), true
		return false
	})
	return events
}

func (r *run) addActivation(activation []byte) {
	r.driver.call.Add(&functions.Message{
		Target: r.message.Target, Sender: functions.NoSender, Kind: functions.KindRequest, Time: r.driver.Scope.Now, Key: r.message.Key, Value: activation,
	}, r.hash)
}

func (r *run) ready() bool {
	switch {
	case r.machine.Run.Status != workflow.Running:
	case !r.selectEvent():
		r.reportPause()
	case r.yieldsToQueue():
		r.readLater()
	case r.turns >= maxTurns:
		r.machine.Suspend(0)
	case !r.loaded():
	default:
		delay := r.replayDelay()
		if delay == 0 {
			return true
		}
		r.machine.Suspend(delay)
	}
	return false
}

func (r *run) selectEvent() bool {
	r.early = true
	defer func() { r.early = false }()
	return r.machine.Ready()
}

// accept passes the outcome of an activation to the machine.
func (r *run) accept(reply []byte, failure error) {
	d, machine := r.driver, &r.machine
	if failure == nil {
		misses := machine.Misses()
		d.effects.Discard()
		d.applied = 0
		if machine.Accept(reply); machine.Misses() > misses {
			d.Meter.Workflow(r.message.Target, monitor.RunReplayed)
		}
		r.endMissedSleeps()
	} else {
		d.effects.CountFailure(&r.message, failure.Error())
		if machine.Fail(failure.Error()); machine.Run.Status == workflow.Running {
			r.log(abi.LogWarn, "failed, will retry", failure.Error())
		}
	}
	r.reportPause()
}

func (r *run) reportPause() {
	if d, head := r.driver, &r.machine.Run; head.Status == workflow.Paused {
		d.Meter.Workflow(r.message.Target, monitor.RunPaused)
		d.Capture.Current.Failed("run paused: " + head.Cause)
		r.log(abi.LogError, "run paused", head.Cause)
		d.Output.LogFailure("workflow run paused", "address", output.Truncate(r.function.Name.String()+"/"+string(r.message.Key)), "cause", output.Truncate(stacktrace.Strip(head.Cause)))
	}
}

func (r *run) reportEnd() {
	meter, head := r.driver.Meter, &r.machine.Run
	if r.finished || !head.Status.Finished() {
		return
	}
	for range head.Inbox {
		meter.Workflow(r.message.Target, monitor.RunUnconsumed)
	}
	if len(head.Inbox) > 0 {
		r.warn("unread-signal", "run finished", fmt.Sprintf("it did not consume %d signal(s), starting with %q", len(head.Inbox), head.Inbox[0].Signal))
	}
	switch head.Status {
	case workflow.Completed:
		meter.Workflow(r.message.Target, monitor.RunCompleted)
		if head.Cancelled && head.Edition.ScopesCancellation() {
			r.warn("workflow-cancellation", "run finished", "it completed although it was cancelled, so its compensations did not run; to run them, return the cancellation error")
		} else if head.Cancelled {
			r.warn("workflow-cancellation", "run finished", "it completed although it was cancelled; to stop, return the cancellation error, and check for cancellation between the calls of every branch")
		}
	case workflow.Cancelled:
		meter.Workflow(r.message.Target, monitor.RunCancelled)
	case workflow.Failed:
		meter.Workflow(r.message.Target, monitor.RunFailed)
		r.log(abi.LogWarn, "run failed", string(head.Result.Aux))
	}
}
