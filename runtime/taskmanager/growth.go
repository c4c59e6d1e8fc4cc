package taskmanager

import (
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/quota"
)

const (
	// roomCheck is how often a task that waits for room looks for it. Other tasks have no timer.
	roomCheck = time.Second
	// shortageWarningGap limits the log, because a job at a limit stops and resumes often.
	shortageWarningGap = time.Minute
)

// growth is a task's part in the limits on stored data; see quota.Gauge.
type growth struct {
	gauge       *quota.Gauge
	job         *quota.Job
	shortage    atomic.Pointer[quota.Shortage] // set while the task is denied room
	waiting     atomic.Int64                   // bytes of the messages that wait for room, and that requests overtake
	state       int64                          // bytes that count toward the state quota
	checked     int64                          // by Scope.Steady
	deniedUntil int64                          // likewise; how long the last denial is reported
	warned      time.Time
}

func (s *startup) openGauge(t *task) {
	job, tenant := s.plan.Job, s.worker.gateway.tenant
	if s.stored == nil {
		s.stored = &quota.Job{
			Name: qualified.Name(job.Name), Namespace: job.Namespace, Tenant: tenant, Disk: s.worker.manager.disk,
			LocalCheckpoints: s.config.Disk.Checkpoints, LocalState: backendOf(&s.deploy.Version) == functions.DiskState,
		}
	}
	t.growth.job, t.growth.gauge = s.stored, quota.NewGauge(s.stored, t)
	if m := s.deploy.Manifest; tenant.LimitsStorage() && (m.Stored.Checkpoint == 0 || len(m.Patches) > 0) {
		t.scope.Changed() // the JobManager has only an estimate, for example after an erasure
	}
}

// Activity implements quota.Data.
func (t *task) Activity() (written, pending int64) {
	return t.state.Written, int64(t.queue.Bytes() + t.queue.ParkedBytes() + t.exchange.QueuedBytes())
}

// Entries implements quota.Data.
func (t *task) Entries() (state, timers int64) {
	size := func(id uint16) int64 {
		kept := t.state.State(id)
		return kept.Bytes + kept.Keys*quota.EntryBytes
	}
	for id := range uint16(t.scope.Plan.States) {
		state += size(id) + size(id|functions.MapEntries)
	}
	for _, kind := range stored.Kinds {
		if kind.ID >= stored.FirstID && kind.ID < functions.MapEntries {
			state += size(kind.ID)
		}
	}
	return state + size(functions.AnswersState), size(functions.DelayedState)
}

// measureState publishes the size of the state, given the bytes that its backend reports. The state
// quota counts no more than the live entries, because a backend may keep the memory of deleted ones
// until a write that the quota would refuse.
func (t *task) measureState(backend int64) {
	held := backend + int64(t.timers.Bytes())
	t.scope.Stats.StateBytes.Store(held)
	state, timers := t.Entries()
	t.growth.state = min(held, state+timers)
}

// checkRoom resumes the task's postponed messages if there is room, and otherwise reports the cause.
func (t *task) checkRoom() {
	g := &t.growth
	g.gauge.Waiting = t.clock.WaitingBytes()
	g.gauge.Update()
	full, draining := g.gauge.Full(), g.gauge.Draining()
	if changed := t.clock.Ration(draining); (!full || draining && changed) && t.queue.Postponing() {
		t.queue.Resume()
	}
	if g.gauge.Denied || full && (t.queue.Postponing() || len(t.ingress.Sources) > 0 && t.inputNeedsRoom()) {
		g.gauge.Denied, g.deniedUntil = false, t.scope.Steady+shortageWarningGap.Milliseconds()
	}
	reported := g.shortage.Load() != nil
	if !full || t.scope.Steady >= g.deniedUntil {
		if reported {
			g.shortage.Store(nil)
		}
		return
	}
	if reported && t.scope.Steady-g.checked < roomCheck.Milliseconds() {
		return
	}
	cause := g.gauge.Shortage(t.scope.Now)
	if draining {
		cause.Text += "; it reads only the partitions that hold its watermark, because messages for ordered functions take the room"
	}
	g.checked = t.scope.Steady
	if g.shortage.Swap(&cause) == nil && time.Since(g.warned) > shortageWarningGap {
		g.warned = time.Now()
		t.scope.Log.Warn(cause.Text, "warning", "storage-full")
	}
}

// jammed reports whether the spilled messages cannot run until there is room.
func (t *task) jammed() bool { return t.growth.gauge.Full() && t.queue.Jammed() }

// waitingBytes returns the value for growth.waiting.
func (t *task) waitingBytes() (bytes int) {
	if t.growth.gauge.Full() {
		bytes = t.queue.PostponedBytes() + t.queue.Released() + t.exchange.QueuedBytes()
	}
	if t.jammed() {
		bytes += t.queue.Bytes() - t.queue.Ready()
	}
	return bytes
}

// wait shortens the sleep of a task that waits for room.
func (g *growth) wait(otherwise time.Duration) time.Duration {
	if g.shortage.Load() != nil {
		return min(otherwise, roomCheck)
	}
	return otherwise
}

// awaitsFold reports whether the task must not write until a compaction has ended.
func (t *task) awaitsFold() bool { return t.growth.gauge.Stalled() && !t.aligning() }

// announceFold tells the tasks of a full compaction, and returns the function for its end.
func (g *gateway) announceFold() (end func()) {
	tasks := g.tasks()
	if len(tasks) == 0 {
		return func() {}
	}
	tasks[0].growth.job.Folds.Add(1)
	return func() {
		tasks[0].growth.job.Folds.Add(-1)
		for _, t := range tasks {
			t.commands.Put(command{})
		}
	}
}

// inputNeedsRoom reports whether records must wait at their source. A job without room keeps reading
// until a message is postponed, unless it cannot tell in time that records make it grow.
func (t *task) inputNeedsRoom() bool {
	gauge, p := t.growth.gauge, t.scope.Plan
	if !gauge.Full() {
		return false
	}
	local := t.worker.gateway.tasks()
	for _, other := range local {
		if other.queue.Postponing() {
			return true
		}
	}
	return p.HasWindows || p.HasOrdered || p.HasWorkflows || p.HasRemote || gauge.Overdrawn() && (t.keeper.Keeps() || len(local) < t.scope.Tasks)
}

// refusesInput refuses a request that would be stored before its effects are known, and reports
// whether it did.
func (t *task) refusesInput(m *functions.Message) bool {
	gauge := t.growth.gauge
	if !gauge.Full() || m.Kind != functions.KindRequest || !effects.IsInput(m) {
		return false
	}
	gauge.Update()
	f := &t.scope.Plan.Functions[m.Target]
	refuses := f.Step && t.inputNeedsRoom()
	if !refuses && gauge.Overdrawn() && t.keeper.KeepsRequest(m) { // the log would keep a refused request too
		frees, err := t.executor.Frees(m)
		if err != nil {
			t.worker.fail(err)
		}
		refuses = !frees
	}
	if refuses {
		t.executor.Postpone(m)
	}
	return refuses
}

// shortage returns why the attempt's data cannot grow, or nil. Any goroutine may call it.
func (g *gateway) shortage() *quota.Shortage {
	for _, t := range g.tasks() {
		if cause := t.growth.shortage.Load(); cause != nil {
			return cause
		}
	}
	return nil
}
