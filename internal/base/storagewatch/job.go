package storagewatch

import (
	"sync"
	"time"
)

// reportLifetime is how long a TaskManager's problem counts. It is repeated every second.
const reportLifetime = 3 * time.Second

// Report is a TaskManager's condition, and its requests that it has not reported before.
type Report struct {
	Requests
	Condition
}

// Job combines what all processes of a job observe. The zero value is ready, and it is safe for
// concurrent use.
type Job struct {
	// Watch has the JobManager's operations, and the requests of all processes.
	Watch Watch

	mu              sync.Mutex // guards the fields below
	outage, warning evidence   // the latest that a TaskManager reported
}

// Receive records a TaskManager's report.
func (j *Job) Receive(from string, r *Report) {
	j.Watch.Count(r.Requests)
	if r.Problem == "" {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if e := (evidence{time.Now(), sentence(r.Problem, from)}); r.Outage {
		j.outage = e
	} else {
		j.warning = e
	}
}

func sentence(problem, process string) string {
	return "the checkpoint storage " + problem + " (seen by " + process + ")"
}

// Condition returns the most serious problem of any process.
func (j *Job) Condition() Condition {
	own := j.Watch.Condition()
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case !own.Outage && time.Since(j.outage.at) < reportLifetime:
		return Condition{j.outage.text, true}
	case own.Problem != "":
		return Condition{sentence(own.Problem, "the JobManager"), own.Outage}
	case time.Since(j.warning.at) < reportLifetime:
		return Condition{Problem: j.warning.text}
	}
	return Condition{}
}

// OutageSince reports whether any process has seen an outage at or after t.
func (j *Job) OutageSince(t time.Time) bool {
	j.Watch.mu.Lock()
	gaveUp := j.Watch.gaveUp.at
	j.Watch.mu.Unlock()
	j.mu.Lock()
	defer j.mu.Unlock()
	return !gaveUp.Before(t) || !j.outage.at.Before(t)
}
