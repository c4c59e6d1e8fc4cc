package master

import (
	"fmt"

	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// gate asks [lifecycle.Machine.Admit] about an operation, and words its refusals.
type gate struct {
	facts  func() lifecycle.Facts
	status *jobStatus
	saver  *saver
}

// allows is for an operation that can wait.
func (g *gate) allows(op lifecycle.Operation) bool {
	return g.status.life.Admit(op, g.facts()) == lifecycle.Run
}

// refusal returns the error for an operation that is refused, or nil if it may run or wait.
func (g *gate) refusal(op lifecycle.Operation) error {
	name, state := g.status.handle.Name, g.status.life.State()
	busy := func(title, advice string) error {
		return status.Error(status.Conflict, "deploy-in-progress", title, advice)
	}
	switch g.status.life.Admit(op, g.facts()) {
	case lifecycle.JobGone:
		return status.UnknownJob(name)
	case lifecycle.JobStopped:
		return g.status.stoppedProblem()
	case lifecycle.JobRunning:
		if op == lifecycle.OpResume {
			return status.Error(status.Conflict, "job-running", "the job is already running", fmt.Sprintf("job %s is %s", name, state))
		}
		return status.Error(status.Conflict, "job-running", "the job is running", fmt.Sprintf("job %s is %s; stop or cancel it first", name, state))
	case lifecycle.JobChanging:
		return status.Error(status.Unavailable, "job-not-running", "the job is changing state",
			fmt.Sprintf("job %s is %s and is being changed or restarted; try again when weir jobs %[1]s shows it running", name, state))
	case lifecycle.JobDeploying:
		if op == lifecycle.OpRetireState {
			return busy("another change to this job is in progress", "the previous version may still write values; try again after the change completes")
		}
		return busy("another change to this job is in progress", "wait for it, or cancel the job")
	case lifecycle.JobStopping:
		return busy("the job is stopping", "restart it after it has stopped; see weir jobs")
	case lifecycle.JobCanceling:
		return busy("the job is being canceled", "try again after it has stopped; see weir jobs")
	case lifecycle.JobRestoring:
		return busy("the job is being restored", "try again after the restore of job "+name+" has ended")
	case lifecycle.JobSaving:
		return status.Error(status.Conflict, "savepoint-in-progress", "a savepoint of the job is in progress",
			fmt.Sprintf("savepoint %s of job %s is not complete yet; nothing was changed; try again after it completes", g.saver.saving.savepoint.Name, name))
	case lifecycle.JobUnconfirmed:
		return Unconfirmed(name)
	case lifecycle.JobReplaying:
		return status.Error(status.Unavailable, "savepoint-failed", "a savepoint cannot be taken during a replay", fmt.Sprintf(
			"job %s is %s, and has not finished replaying its input after a restore; nothing was changed\nlet it run until weir jobs %[1]s shows no replay", name, state))
	}
	return nil
}
