package loading

import (
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// CatchUp stands for an ingress in the load with which each attempt of a job starts. Until that load
// is done, delayed messages and workflow deadlines wait. It is also the mark of the messages that
// they wait for: those in the checkpoint, those from the backlog of a source, and all that these cause.
//
// Unlike a replay, a catch-up serves requests, so values still expire. Its stage is LoadReading while
// a source has a backlog. Its Remaining counts the marked messages and the pending calls.
const CatchUp = "catch-up after a start"

const backlogPrefix = "backlog of "

// Backlog returns the load that describes a source during the stage LoadReading of a catch-up.
func Backlog(ingress string, remaining int64) checkpoint.Load {
	return checkpoint.Load{Ingress: backlogPrefix + ingress, Remaining: remaining}
}

// Backlogged returns the ingress of a load, and whether the load is a Backlog.
func Backlogged(load checkpoint.Load) (ingress string, ok bool) {
	return strings.CutPrefix(load.Ingress, backlogPrefix)
}

// CatchingUp returns the load CatchUp, and whether it is unfinished.
func CatchingUp(loads checkpoint.Loads) (load checkpoint.Load, pending bool) {
	load = loads.Of(CatchUp)
	return load, load.Ingress != "" && load.Stage != checkpoint.LoadDone
}

// ForAttempt returns the loads with which the tasks of a job start from m.
func ForAttempt(m *checkpoint.Manifest, job *functions.Job) checkpoint.Loads {
	loads := Resume(m.Loads, job)
	if HeldAt(loads) != 0 && !ReplaysBackup(loads) && HasTTL(job) && rules.ReplaysKeepExpiry.In(job) {
		loads = append(loads, checkpoint.Load{Ingress: Backup})
	}
	interrupted, pending := CatchingUp(m.Loads)                                   // in any job after a restored backup
	if !rules.TimersWaitForBacklog.In(job) && !pending || len(m.Snapshots) == 0 { // a new job has missed nothing
		return loads
	}
	next := checkpoint.Load{Ingress: CatchUp}
	if pending {
		next.Until = interrupted.Until
	}
	return append(loads, next)
}

// Overdue tells whether timers have overtaken input after the start of an attempt. They have if any
// task reports Timers, and any task reports Input.
type Overdue struct {
	Timers bool `json:"timers,omitempty"` // became due while the job could not run, or during its catch-up
	Input  bool `json:"input,omitempty"`  // was pending, and timers did not wait for all of it
}

// Add merges the report of other tasks into o.
func (o *Overdue) Add(other Overdue) {
	o.Timers, o.Input = o.Timers || other.Timers, o.Input || other.Input
}

// Warning returns the warning for a job whose timers have overtaken input, or nil.
func (o Overdue) Warning(job *functions.Job) *functions.Warning {
	if !o.Timers || !o.Input {
		return nil
	}
	text := "after a start, overdue timers fired before the backlog was processed, so a timeout may have overtaken the message that cancels it; "
	if rules.TimersWaitForBacklog.In(job) {
		text += "they had waited for as long as the job was down, or for 5 minutes without progress"
	} else {
		text += "to make them wait, set compatibility: " + rules.TimersWaitForBacklog.Release + " in module.yaml"
	}
	return &functions.Warning{Code: "timers-before-backlog", Text: text}
}
