package jobmanager

import (
	"fmt"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

// stallAfter is how long a checkpoint or output may be pending before the job is shown as stalled.
// Both normally take milliseconds.
const stallAfter = 10 * time.Second

// progress is the evidence from which a stall is diagnosed. A duration is 0 if nothing is pending.
type progress struct {
	state      JobState
	lastError  string
	waitingFor string   // what keeps the attempt from starting
	outage     string   // a Kafka cluster that a TaskManager cannot reach
	delays     []string // reported by ingresses and egresses

	services      string // see ServiceTrouble
	servicesStall bool

	unpublishedFor time.Duration // age of the oldest unpublished outbox
	unpublishedTo  []string      // addresses of the clusters with unpublished outboxes
	unsentFor      time.Duration // age of unacknowledged at-least-once output
	checkpointFor  time.Duration // age of the checkpoint in progress
	unacknowledged []string      // TaskManagers that have not acknowledged that checkpoint
	failures       int           // consecutive failed checkpoints
	lastFailure    string
	lettersFull    string        // why stored dead letters have paused the input
	idleFor        time.Duration // time since the last commit, less the checkpoint interval
}

// stall returns why the job makes no progress, or "" if it is healthy or not meant to run.
func (p *progress) stall() string {
	_, reason := p.diagnose()
	return reason
}

// diagnose is stall with the code for a JobProblem. Causes are checked before their effects: an
// outage blocks output, and blocked output blocks checkpoints.
func (p *progress) diagnose() (code, reason string) {
	delays := ""
	if len(p.delays) > 0 {
		delays = ": " + strings.Join(p.delays, "; ")
	}
	switch {
	case lifecycle.Stopped(p.state) || p.state == Reconciling || p.state == Sleeping && p.waitingFor == "":
		return "", ""
	case p.outage != "":
		return "broker", p.outage
	case strings.HasPrefix(p.waitingFor, "slots: "):
		return "slots", "waiting for " + p.waitingFor
	case p.waitingFor != "":
		return "waiting", "waiting for " + p.waitingFor
	case p.unpublishedFor >= stallAfter:
		return "output", fmt.Sprintf("committed output has not been published to %s for %v%s",
			strings.Join(p.unpublishedTo, ", "), p.unpublishedFor.Round(time.Second), delays)
	case p.unsentFor >= stallAfter:
		return "output", fmt.Sprintf("at-least-once output has not been acknowledged for %v%s", p.unsentFor.Round(time.Second), delays)
	case p.checkpointFor >= stallAfter:
		return "checkpoint", fmt.Sprintf("a checkpoint has been waiting for %s for %v%s",
			strings.Join(p.unacknowledged, ", "), p.checkpointFor.Round(time.Second), delays)
	case p.failures > 1:
		return "checkpoint", fmt.Sprintf("the last %d checkpoints failed: %s", p.failures, p.lastFailure)
	case p.state != Running && p.lastError != "":
		return "restarting", "the last attempt failed: " + p.lastError
	case p.servicesStall:
		return "service", p.services
	case p.lettersFull != "":
		return "dead-letters", p.lettersFull
	case p.idleFor >= stallAfter && delays != "":
		return "input", "no records are being processed" + delays
	}
	return "", ""
}

// manifestWrite is a write in progress, during which the master cannot describe its job.
type manifestWrite struct {
	since time.Time
	job   JobView // as of the start of the write
}

// stalled returns the job's view if the write is overdue. w may be nil.
func (w *manifestWrite) stalled() (JobView, bool) {
	if w == nil || time.Since(w.since) < stallAfter {
		return JobView{}, false
	}
	view := w.job
	view.Stalled = fmt.Sprintf("the checkpoint storage has not completed a write for %v", time.Since(w.since).Round(time.Second))
	return view, true
}
