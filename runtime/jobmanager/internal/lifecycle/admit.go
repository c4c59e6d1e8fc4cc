package lifecycle

// Operation is something that a user or the JobManager does to a job.
type Operation int

const (
	OpDeploy      Operation = iota // also a rollback, a rescale or a restore
	OpMove                         // restart on other TaskManagers
	OpStop                         // also a pause or a cancel
	OpStopToSave                   // stop, and then save the final checkpoint
	OpResume                       // start a job that is not running
	OpRestart                      // start a new attempt
	OpDelete                       // delete the job
	OpSavepoint                    // copy a checkpoint
	OpBackup                       // capture a checkpoint for a backup
	OpEdit                         // rewrite the checkpoint: erase, import or restore keys
	OpRetireState                  // migrate or drop a state
	OpKeepPoint                    // create a restore point on request
	OpDeletePoint                  // delete a restore point on request
	OpUpkeep                       // create and expire restore points, and sweep for a purge
	OpSleep                        // scale to zero
	OpYield                        // offer the slots to other jobs
	operations
)

// Answer says whether an operation may start. Each one except Run and Wait is a refusal.
type Answer string

const (
	Run  Answer = "run"
	Wait Answer = "wait" // ask again after a later turn

	JobGone        Answer = "gone"
	JobStopped     Answer = "stopped"
	JobRunning     Answer = "running"
	JobChanging    Answer = "changing"
	JobDeploying   Answer = "deploying"
	JobStopping    Answer = "stopping"
	JobCanceling   Answer = "canceling"
	JobSaving      Answer = "saving"
	JobRestoring   Answer = "restoring"
	JobReplaying   Answer = "replaying"
	JobUnconfirmed Answer = "unconfirmed"
)

// Admit is the only place that decides which operations may overlap. The master asks it before an
// operation changes anything. In an operation's row, the first rule that applies gives the answer;
// if none does, the operation runs. testdata/admit.txt shows the answer for every pair.
func (m *Machine) Admit(op Operation, f Facts) Answer {
	idle, steady, stopping := m.phase == Idle, m.Steady(), f.Desired != WantRunning
	attempt := !m.Inactive() || f.Takeover
	canceling := m.state == Cancelling || m.flushing
	stuck := (m.phase == Requesting || m.phase == Deploying) && f.Stalled
	table := [operations][4]struct {
		applies bool
		answer  Answer
	}{
		OpDeploy:     {{f.Unconfirmed, JobUnconfirmed}, {f.Deployment, JobDeploying}, {canceling, JobCanceling}},
		OpMove:       {{!steady || f.Deployment || f.Warming, Wait}},
		OpStop:       {}, // it ends a deployment, and is the way out of every other state
		OpStopToSave: {{m.done, JobGone}, {f.Saving, JobSaving}, {f.Restoring, JobRestoring}, {f.Replaying, JobReplaying}},
		OpResume:     {{f.Unconfirmed, JobUnconfirmed}, {attempt, JobRunning}},
		OpRestart:    {{f.Unconfirmed, JobUnconfirmed}, {idle, Run}, {canceling, JobCanceling}, {stopping, JobStopping}},
		OpDelete:     {{attempt || m.state == Running || m.state == Sleeping, JobRunning}, {f.Saving, JobSaving}},
		OpSavepoint:  {{m.done, JobGone}, {f.Saving, JobSaving}, {!idle && (!steady || stopping || f.Deployment), JobChanging}, {f.Replaying, JobReplaying}},
		OpBackup:     {{m.done, JobGone}, {f.Takeover || f.Deployment || !f.LogKnown && attempt, Wait}, {f.Restoring, JobRestoring}, {f.Replaying, JobReplaying}},
		// An edit ends the attempt, which would fail a savepoint that has no checkpoint yet.
		OpEdit:        {{f.Takeover || m.done, Wait}, {!attempt, Run}, {f.Deployment || f.SavepointDue || stopping || !steady && !stuck, Wait}},
		OpRetireState: {{Stopped(m.state), JobStopped}, {f.Deployment || !f.LogKnown || f.OtherVersion, JobDeploying}},
		OpKeepPoint:   {{f.Takeover, Wait}},
		OpDeletePoint: {{f.Restoring, JobRestoring}},
		OpUpkeep:      {{!steady && !idle || m.done || f.Deployment || f.Restoring || f.RecordInDoubt || !f.HasRun, Wait}},
		OpSleep:       {{!steady || m.state != Running || stopping || f.Publishing || f.Deployment || f.Warming || f.Saving, Wait}},
		OpYield:       {{m.draining || stopping || f.Deployment || f.Saving, Wait}},
	}
	for _, rule := range table[op] {
		if rule.applies {
			return rule.answer
		}
	}
	return Run
}
