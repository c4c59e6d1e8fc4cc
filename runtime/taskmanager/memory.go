package taskmanager

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/base/stacktrace"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// measureEvery is the time between two measurements of a busy task, each of which visits all
	// its key groups.
	measureEvery = 5 * time.Millisecond
	// pollPart of a task's allowance is what one poll should change at most, because a poll cannot
	// be interrupted.
	pollPart = 4
	// restoreRetry is how often a paused restore checks whether it may continue.
	restoreRetry = 20 * time.Millisecond
	// maxRestoreWait ends a restore that gets no memory, so that it frees what it has loaded.
	maxRestoreWait = 15 * time.Second
	// releaseEvery limits how often a busy task gives up its large instances.
	releaseEvery = time.Second
	// A process runs one restore of largeRestore bytes or more for each bytesPerRestore of its limit.
	largeRestore, bytesPerRestore = 4 << 20, 512 << 20
	// pauseWarningGap limits the log, because a job near the limit pauses and resumes often.
	pauseWarningGap = time.Minute
	// pausedCallLimit replaces callLimit while a job is paused for memory.
	pausedCallLimit = callLimit / 16
)

const pausedForMemory = "memory is nearly exhausted, so the job is paused until some is free; store less in memory, stop a large job, or give the process more memory"

// resident is a backend that reports its memory to any goroutine.
type resident interface{ Resident() int64 }

// taskMemory is a task's part in the memory budget. The task asks for a checkpoint when its changes
// reach half of its allowance, and runs no message while they exceed it or the job is paused.
type taskMemory struct {
	// The task writes these fields, except that the worker reduces sealed. The budget reads them.
	open   atomic.Int64 // bytes of changes in the open epoch
	sealed atomic.Int64 // bytes of changes that are sealed but not committed
	output atomic.Int64 // the part of Stats.Held that leaves without running a function
	other  atomic.Int64 // timers
	worked atomic.Bool  // since the last heartbeat under pressure

	shortage atomic.Pointer[shortage] // the last one

	releasedAt  time.Time // see releaseInstances
	warnedAt    time.Time // of a shortage
	measuredAt  time.Time
	invocations uint64 // of the task, when open was last set
	requested   bool   // an early checkpoint, in the open epoch
}

// measureMemory ends a turn. It adds nothing per message.
func (t *task) measureMemory() {
	m, budget := &t.memory, t.worker.manager.config.Memory
	if budget == nil {
		return
	}
	if t.scope.Worked && time.Since(m.measuredAt) >= measureEvery {
		open, invocations := t.state.Stats().DeltaBytes, t.scope.Stats.Invocations.Load()
		if added, calls := open-m.open.Swap(open), int64(invocations-m.invocations); calls > 0 {
			t.ingress.LimitPolls(budget.Changes() / pollPart / max(added/calls, 1))
		}
		m.measuredAt, m.invocations = time.Now(), invocations
		m.output.Store(int64(t.output.Bytes() + t.calls.Bytes()))
		m.other.Store(int64(t.timers.Bytes()))
		m.worked.Store(true)
		budget.Active()
	}
	t.releaseInstances()
	open := m.open.Load()
	if !m.requested && open > 0 && (open >= budget.Changes()/2 || t.worker.memory.Load().Paused()) {
		m.requested = true
		want := wire.Want{Now: true, Full: true}
		if t.wants == nil || t.wants.first(t.scope.Trigger, want) {
			t.worker.want(want)
		}
	}
}

// releaseInstances frees large instances while other work waits for memory. They never shrink.
func (t *task) releaseInstances() {
	budget := t.worker.manager.config.Memory
	if budget.Tight() && budget.Reclaims(t.executor.Grown()) && time.Since(t.memory.releasedAt) >= releaseEvery {
		t.memory.releasedAt = time.Now()
		t.executor.Release()
	}
}

// shortage is the cause for which a call was abandoned.
type shortage struct {
	cause string
	at    time.Time
}

func (t *task) noteShortage(err error) {
	const outcome = "an invocation waits for memory"
	cause := stacktrace.Strip(err.Error())
	t.memory.shortage.Store(&shortage{outcome + ": " + cause, time.Now()})
	if time.Since(t.memory.warnedAt) > pauseWarningGap {
		t.memory.warnedAt = time.Now()
		t.scope.Log.Warn(outcome, "cause", cause)
		t.output.LogToJob(abi.LogWarn, "", "", outcome, cause)
	}
}

// memoryDelay returns why the job waits for memory, or "".
func (w *worker) memoryDelay() string {
	if w.memory.Load().Paused() {
		return pausedForMemory
	}
	for _, t := range w.tasks {
		if s := t.memory.shortage.Load(); s != nil && time.Since(s.at) < 2*guest.MaxShortageDelay {
			return s.cause
		}
	}
	return ""
}

// lacksMemory reports whether the task must not add to its memory. An alignment continues, because
// the checkpoint that frees memory waits for it.
func (t *task) lacksMemory() bool {
	w := t.worker
	return (t.memory.changes() >= w.manager.config.Memory.Changes() || w.memory.Load().Paused()) && !t.aligning()
}

func (m *taskMemory) changes() int64 { return m.open.Load() + m.sealed.Load() }

func (t *task) sealMemory(delta *statestore.Sealed) {
	m := &t.memory
	m.sealed.Add(sizeOf(delta))
	m.open.Store(0)
	m.requested, m.invocations = false, t.scope.Stats.Invocations.Load()
}

func sizeOf(delta *statestore.Sealed) (bytes int64) {
	for _, block := range delta.Blocks {
		bytes += int64(len(block.Bytes))
	}
	return bytes
}

// committed frees the allowance that a delta took. Any goroutine may call it.
func (t *task) committed(delta *statestore.Sealed) {
	// The allowance varies, so any task with large changes may be waiting.
	waits := membudget.IsWriter(t.memory.changes()) && t.worker.manager.config.Memory != nil
	t.memory.sealed.Add(-sizeOf(delta))
	if waits {
		t.commands.Put(command{})
	}
}

// openAccount attributes the memory of the worker's tasks to their job.
func (w *worker) openAccount(backend string) {
	tasks, job := slices.Clone(w.tasks), w.gateway.plan.Load().Job
	var warned time.Time
	w.memory.Store(w.manager.config.Memory.Open(membudget.Job{
		Name: job.Name, Namespace: job.Namespace,
		Measure: func() membudget.Use { return useOf(tasks, backend) },
		Changed: func() {
			if w.memory.Load().Paused() && time.Since(warned) > pauseWarningGap {
				warned = time.Now()
				w.log.Warn(pausedForMemory)
			}
			for _, t := range tasks {
				t.commands.Put(command{})
			}
		},
		Fail: func(err error) {
			w.fail(plan.Fatal(fmt.Errorf("%w; %s", err, memoryRemedy(backend))))
			w.outgrown.Store(true)
		},
	}))
}

func useOf(tasks []*task, backend string) (use membudget.Use) {
	for _, t := range tasks {
		changes, held, state := t.memory.changes(), t.scope.Stats.Held.Load(), int64(0)
		if r, ok := t.state.Backend.(resident); ok {
			state = r.Resident()
		}
		if backend != functions.DiskState { // the others keep changes in the same memory as state
			state = max(state-changes, 0)
		}
		output := min(t.memory.output.Load(), held)
		use.Kept += state + t.memory.other.Load() + held - output
		use.Pending += changes + output
		if membudget.IsWriter(changes) {
			use.Writers++
		}
	}
	return use
}

func memoryRemedy(backend string) string {
	if backend == functions.MemoryState {
		return "deploy it with state: {backend: disk}, or give the process more memory and run weir restart; its last checkpoint is intact"
	}
	return "give the process more memory, or spread the job over more TaskManagers, and run weir restart; its last checkpoint is intact"
}

// restoreSlots limits how many large restores run at once, because each has buffers of its own.
type restoreSlots chan struct{}

func newRestoreSlots(budget *membudget.Budget) restoreSlots {
	return make(restoreSlots, max(budget.Limit()/bytesPerRestore, 1))
}

// take waits until a checkpoint may be restored.
func (slots restoreSlots) take(ctx context.Context, m *checkpoint.Manifest) (release func(), _ error) {
	var bytes int64
	for _, f := range slices.Concat(m.Bases, m.Deltas) {
		bytes += f.Length - f.Rest
	}
	if bytes < largeRestore {
		return func() {}, nil
	}
	select {
	case slots <- struct{}{}:
		return func() { <-slots }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// awaitMemory delays a restore until a block of so many bytes fits and the job is not paused, so
// that a job that cannot fit fails before it exhausts the process.
func (w *worker) awaitMemory(ctx context.Context, bytes int) error {
	budget, job := w.manager.config.Memory, w.gateway.plan.Load().Job
	budget.Active()
	for began := time.Now(); w.memory.Load().Paused() || w.outgrown.Load() || budget.Admit(job.Namespace, int64(bytes)) != nil; {
		if w.outgrown.Load() || time.Since(began) > maxRestoreWait {
			return fmt.Errorf("%w to load the state of job %s; stop a large job, or give the process more memory", membudget.ErrNoMemory, job.Name)
		}
		if !backoff.Sleep(ctx, restoreRetry) {
			return ctx.Err()
		}
	}
	return nil
}

// evict releases, at each heartbeat while memory is tight, the state of ended attempts and the
// instances and buffers of tasks that have done nothing since the last one.
func (m *Manager) evict() {
	if !m.config.Memory.Tight() {
		return
	}
	for job := range m.kept {
		m.dropKept(job)
	}
	for _, dep := range m.deployments {
		for _, t := range dep.worker.gateway.tasks() {
			if !t.memory.worked.Swap(false) && t.scope.Stats.Warm.Load() {
				t.commands.Put(command{rest: true})
			}
		}
	}
}
