// Package admission holds the two checks that precede a change: the namespace policy and
// leadership.
package admission

import (
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Policy decides which brokers, hosts, files and secrets a job may use. It can change at any time,
// so it is checked before each new use of a job's resources. A nil policy allows everything.
type Policy func(next, current *functions.Job) error

// Admit returns an error if the policy refuses next. current is nil unless next replaces it.
func (p Policy) Admit(next *functions.Job, current *registry.Record) error {
	switch {
	case p == nil:
		return nil
	case current == nil:
		return p(next, nil)
	}
	return p(next, &current.Version(current.Current).Job)
}

// AdmitStart checks the policy if the next attempt starts a job that has been sleeping, or waiting
// for upstream jobs. The recovery of a running job is exempt: a policy does not stop such a job, and
// it may have committed output to publish.
func (p Policy) AdmitStart(r *registry.Record, last *checkpoint.Manifest) error {
	job := &r.Version(r.Current).Job
	waking := r.Sleep != nil && r.Sleep.Attempt == last.Attempt
	if waking || last.Attempt == 0 && len(job.After) > 0 {
		return p.Admit(job, r)
	}
	return nil
}

// Leader keeps a JobManager that was replaced from reporting changes as successful. A command checks
// it before and after its write, because the successor may have read the storage in between.
type Leader struct {
	Elected    bool                                // there may be predecessors, whose tasks and writes may still be in progress
	Superseded func(context.Context) (bool, error) // optional
}

// Check returns an error if this JobManager has been replaced. The new leader would miss its
// changes.
func (l Leader) Check(ctx context.Context) error {
	if !l.Elected || l.Superseded == nil {
		return nil
	}
	over, err := l.Superseded(ctx)
	if err == nil && over {
		err = status.Error(status.Unavailable, "not-leader", "this JobManager is no longer the leader", "send the request to the current leader")
	}
	return err
}
