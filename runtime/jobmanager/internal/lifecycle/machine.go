package lifecycle

// intent is what the job does after its tasks have halted.
type intent int

const (
	none         intent = iota
	thenBegin           // start an attempt
	thenRestart         // the same, shown as Restarting
	thenConverge        // do whatever the desired state requires
	thenRecover         // the same, shown as Restarting
	thenBackOff         // ask the restart strategy
	thenSettle          // stop, after another attempt if output is pending
	thenStop            // stop; no output is pending
	thenSuspend         // suspend because of a refused record
	thenSleep           // scale to zero
	thenFail
	thenExit // leave the job to the next JobManager
)

// Machine is the lifecycle of one job. Only Step changes it.
type Machine struct {
	phase Phase
	state JobState

	afterHalt  intent
	afterFinal intent // set while a final checkpoint is in progress
	mayRevert  bool   // the attempt failed during a deployment, which takes priority over afterHalt
	flushing   bool   // a cancel is waiting for committed output to be published
	inherited  bool   // tasks of a previous leader may be running
	draining   bool
	done       bool
}

// New returns the machine of a job whose log has not been read. inherited reports whether a
// previous leader may have left its tasks running.
func New(inherited bool) *Machine { return &Machine{phase: Idle, state: Created, inherited: inherited} }

// Phase returns the phase of the current attempt.
func (m *Machine) Phase() Phase { return m.phase }

// State returns the state shown to users.
func (m *Machine) State() JobState { return m.state }

// HasTasks reports whether tasks are deployed and have not been told to halt.
func (m *Machine) HasTasks() bool { return m.phase == Deploying || m.phase == Active }

// Inactive reports whether no attempt is starting, running or halting.
func (m *Machine) Inactive() bool { return m.phase == Idle || m.phase == Waiting }

// Steady reports whether tasks are running and are not about to end.
func (m *Machine) Steady() bool {
	return m.phase == Active && !m.Finishing() && !m.flushing && !m.draining
}

// Blocked reports whether the job is waiting for upstream jobs, or for a change of key groups.
func (m *Machine) Blocked() bool { return m.phase == Idle && m.state == Created }

// Finishing reports whether a final checkpoint is in progress.
func (m *Machine) Finishing() bool { return m.afterFinal != none }

// Draining reports whether the JobManager is shutting down.
func (m *Machine) Draining() bool { return m.draining }

// Done reports whether the master should exit, because the job is drained or deleted.
func (m *Machine) Done() bool { return m.done }

// Step applies an event and returns the actions to perform. If an action fails, the caller skips
// the rest. The caller also filters out late responses, such as slots granted while Halting.
func (m *Machine) Step(e Event, f Facts) []Action {
	switch e {
	case Stop:
		return m.stop(f)
	case Discard:
		return m.discard(f)
	case Resume:
		if m.state == Failed { // the failure may have left a write in doubt
			return []Action{ReadLog}
		}
		return m.begin(f)
	case Restart:
		return m.restart(f)
	case Sleep:
		return m.finish(thenSleep)
	case Drain:
		return m.drain(f)
	case LogRead, DelayElapsed, AttemptRecorded, SlotsGranted, SlotsRefused, TasksRestored,
		TakeoverRecorded, TakeoverFailed, TasksAdopted, CheckpointCommitted:
		return m.starting(e, f)
	case OutputPublished, FinalPublished, FinalRecorded, TasksHalted, AttemptReleased,
		UnsentFound, NothingUnsent, StopRecorded, SleepRecorded, Deleted:
		return m.ending(e, f)
	}
	return m.failing(e, f)
}

func (m *Machine) starting(e Event, f Facts) []Action {
	switch e {
	case LogRead:
		mayRun := m.inherited && f.Desired == WantRunning && !f.Empty && !f.Final && !f.OtherVersion
		m.inherited = false
		if !mayRun {
			return m.converge(f)
		}
		m.phase, m.state = Waiting, Reconciling
		return []Action{AwaitTasks}
	case DelayElapsed:
		if f.Takeover {
			return m.abandonTakeover()
		}
		return m.converge(f)
	case AttemptRecorded:
		m.cancelEnding()
		m.phase = Requesting
		if f.Desired == WantCanceled {
			m.state = Cancelling
		} else if m.state != Restarting {
			m.state = Created
		}
		return []Action{RequestSlots}
	case SlotsGranted, TakeoverRecorded:
		m.phase = Deploying
	case SlotsRefused:
		if f.Deployment {
			m.phase = Idle
			return []Action{RevertDeployment}
		}
		m.phase = Waiting
		return []Action{RetryLater}
	case TasksRestored:
		if f.Desired == WantCanceled { // restoring has published the pending output
			return m.halt(thenStop)
		}
		m.phase = Active
		if f.Desired != WantRunning {
			return append([]Action{StartTasks}, m.stop(f)...)
		}
		return []Action{StartTasks, FirstCheckpoint}
	case TakeoverFailed:
		return m.abandonTakeover()
	case TasksAdopted:
		return m.adopted(f)
	case CheckpointCommitted:
		if m.state != Running && !f.Unresolved && !m.Finishing() && !m.flushing {
			m.state = Running
			return []Action{ReportRunning}
		}
	}
	return nil
}

var stoppedState = map[Desired]JobState{WantFinished: Finished, WantSuspended: Suspended, WantCanceled: Canceled}

func (m *Machine) ending(e Event, f Facts) []Action {
	switch e {
	case OutputPublished:
		if m.flushing && m.phase == Active && !f.Publishing {
			m.flushing = false
			return m.halt(thenStop)
		}
	case FinalPublished, FinalRecorded:
		next := m.afterFinal
		if e == FinalPublished && next != thenRestart { // a restart records it with the next attempt
			return []Action{RecordFinal}
		}
		m.cancelEnding()
		return m.halt(next)
	case TasksHalted:
		m.phase = Idle
		return []Action{ReleaseAttempt}
	case AttemptReleased:
		return m.released(f)
	case UnsentFound:
		return m.begin(f)
	case NothingUnsent:
		return []Action{RecordStop}
	case StopRecorded:
		m.phase, m.state = Idle, stoppedState[f.Desired]
	case SleepRecorded:
		m.state = Sleeping
	case Deleted:
		m.done = true
	}
	return nil
}

var afterFailure = map[Event]intent{
	TaskFailed: thenBackOff, StorageFailed: thenBackOff,
	Evacuated: thenRecover, Overtaken: thenRecover, // not the job's fault, so no restart is counted
	FatalError: thenFail, OutputRefused: thenSuspend,
}

func (m *Machine) failing(e Event, f Facts) []Action {
	switch e {
	case TaskFailed, Evacuated, FatalError, OutputRefused, StorageFailed, Overtaken:
		m.cancelEnding()
		m.state = Failing
		actions := m.halt(afterFailure[e])
		m.mayRevert = f.Deployment && (e == TaskFailed || e == Evacuated && !f.Attempted)
		return actions
	case WriteFailed, DeleteFailed:
		if m.phase == Waiting {
			return []Action{ForgetManifest, ForgetClaim}
		}
		if m.phase == Idle {
			// The record holds the desired state, so a later term carries it out. It does not hold
			// a failed deletion.
			if e == WriteFailed {
				m.phase, m.state = Waiting, Restarting
			}
			return []Action{ForgetManifest, ForgetClaim, RetryLater}
		}
	case RestartScheduled:
		m.phase, m.state = Waiting, Restarting
	case GaveUp:
		m.phase, m.state = Idle, Failed
	case RefusalRecorded:
		m.state = Suspended
	case Reverted:
		if f.Desired != WantRunning {
			return m.settle(f)
		}
		return m.follow(thenRestart, f)
	default:
		panic("lifecycle: unknown event " + e)
	}
	return nil
}

// stop ends a running job with a final checkpoint, or for a cancel once its output is published.
func (m *Machine) stop(f Facts) []Action {
	switch {
	case f.Takeover: // handled when the takeover ends
		return nil
	case m.Inactive():
		return m.settle(f)
	case m.phase != Active:
		return m.halt(thenSettle)
	case f.Desired != WantCanceled:
		return m.finish(thenStop)
	}
	m.state = Cancelling
	m.cancelEnding()
	if !f.Publishing {
		return m.halt(thenStop)
	}
	m.flushing = true
	return []Action{StopCheckpoints}
}

func (m *Machine) discard(f Facts) []Action {
	if f.Takeover {
		return nil
	}
	m.state = Cancelling
	m.cancelEnding()
	return m.halt(thenConverge)
}

// restart starts a new attempt. Running tasks take a final checkpoint, so that nothing is replayed.
func (m *Machine) restart(f Facts) []Action {
	switch m.phase {
	case Active:
		m.state = Restarting
		return m.finish(thenRestart)
	case Requesting, Deploying:
		m.state = Restarting
		return m.halt(thenBegin)
	case Halting:
		return m.halt(thenBegin)
	}
	if f.Takeover {
		return m.abandonTakeover()
	}
	return m.begin(f)
}

// drain ends the attempt without changing the desired state. No other attempt follows.
func (m *Machine) drain(f Facts) []Action {
	m.draining = true
	switch {
	case f.Takeover || m.phase == Halting:
	case m.Inactive():
		m.done = true
	case m.phase == Active:
		return m.finish(thenExit)
	default:
		return m.halt(thenExit)
	}
	return nil
}

// adopted completes a takeover, and carries out the commands that arrived during it.
func (m *Machine) adopted(f Facts) []Action {
	m.phase = Active
	if !f.Unresolved {
		m.state = Running
	}
	switch {
	case m.draining:
		return m.drain(f)
	case f.Desired == WantCanceled && f.Discard:
		return m.discard(f)
	case f.Desired != WantRunning:
		return m.stop(f)
	}
	return []Action{UrgentCheckpoint} // the tasks sent their requests to the previous leader
}

func (m *Machine) abandonTakeover() []Action {
	if m.draining {
		m.done = true
		return []Action{DismissTasks, ForgetManifest}
	}
	return []Action{DismissTasks, ForgetManifest, ReadLog}
}

func (m *Machine) finish(next intent) []Action {
	m.afterFinal = next
	return []Action{FinalCheckpoint}
}

func (m *Machine) cancelEnding() { m.afterFinal, m.flushing = none, false }

// halt ends the tasks. If they are already halting, it only replaces the intent.
func (m *Machine) halt(next intent) []Action {
	m.afterHalt, m.mayRevert = next, false
	if m.phase == Halting {
		return nil
	}
	action := SkipHalt
	if m.HasTasks() {
		action = HaltTasks
	}
	m.phase = Halting
	return []Action{CloseAttempt, action}
}

func (m *Machine) released(f Facts) []Action {
	next, mayRevert := m.afterHalt, m.mayRevert && f.Deployment
	m.afterHalt, m.mayRevert = none, false
	switch {
	case m.draining:
		next = thenExit
	case mayRevert && f.Attempted:
		return []Action{RevertDeployment}
	case mayRevert: // the old version failed on its way out
		next = thenRestart
	}
	return m.follow(next, f)
}

func (m *Machine) follow(next intent, f Facts) []Action {
	if next == thenRestart || next == thenRecover || next == thenSleep {
		m.state = Restarting
	}
	switch next {
	case thenBegin, thenRestart:
		return m.begin(f)
	case thenConverge, thenRecover:
		return m.converge(f)
	case thenBackOff:
		return []Action{ConsultStrategy}
	case thenSettle:
		return m.settle(f)
	case thenStop:
		return []Action{RecordStop}
	case thenSuspend:
		return []Action{RecordRefusal}
	case thenSleep:
		return []Action{RecordSleep}
	case thenFail:
		return []Action{GiveUp}
	case thenExit:
		m.done = true
		return []Action{ReportDrained}
	}
	return nil
}

func (m *Machine) begin(f Facts) []Action {
	if m.state == Sleeping {
		m.state = Restarting
	}
	switch {
	case !f.LogKnown:
		return []Action{ReadLog}
	case f.Blocked && f.Desired != WantRunning: // it must not read the incomplete input
		return []Action{RecordStop}
	case f.Blocked:
		m.phase, m.state = Idle, Created
		return []Action{ReportBlocked}
	}
	return []Action{RecordAttempt}
}

// converge moves a job without tasks towards its desired state. A job that should stop but did not
// end cleanly gets another attempt, to take a final checkpoint or to publish its output.
func (m *Machine) converge(f Facts) []Action {
	switch {
	case f.Asleep && f.Desired == WantRunning:
		m.phase, m.state = Idle, Sleeping
		return nil
	case !f.LogKnown || f.Desired == WantRunning:
	case f.Refused && f.Desired == WantSuspended: // an attempt would hit the same record
		m.phase, m.state = Idle, Suspended
		return nil
	case f.Empty, f.Final, f.Desired == WantCanceled && (f.Discard || !f.Unpublished):
		return []Action{RecordStop}
	}
	return m.begin(f)
}

// settle stops a job without tasks at its last checkpoint. Unlike a pause or a cancel, a stop also
// waits for at-least-once output.
func (m *Machine) settle(f Facts) []Action {
	switch {
	case !f.LogKnown || f.Unpublished:
		return m.converge(f)
	case f.Desired == WantFinished:
		return []Action{CheckUnsent}
	}
	return []Action{RecordStop}
}
