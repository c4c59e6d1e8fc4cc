package jobmanager

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// jobInfo is a consistent copy of a master's state between two turns. The values that it refers to
// are shared and must not be changed.
type jobInfo struct {
	Record   *registry.Record
	Version  *registry.Version // the current one
	Log      *checkpoint.Log
	Manifest *checkpoint.Manifest // the latest; nil if the log is damaged or in doubt
	Saving   *checkpoint.Manifest // the source of the savepoint in progress, if any

	State      JobState
	Phase      lifecycle.Phase
	Stopped    *router.Problem // set if a user must start the job before it takes requests
	Refused    *wire.Refused   // the output record that suspended the job
	NeedsSlots bool
	WaitReason string
	LastError  string

	Attempt   wire.Attempt
	Places    []wire.Place    // by task
	FinalLoad []wire.TaskLoad // edge counts as of the final checkpoint
}

// inspect returns the job's state after the master has finished all earlier requests.
func (h *jobHandle) inspect(ctx context.Context) (*jobInfo, error) {
	return ask(ctx, h, func(j *master) (*jobInfo, error) {
		s, phase := j.store, j.life.Phase()
		info := &jobInfo{
			Record: new(*s.record), Version: s.version(), Log: s.manifests, Manifest: s.manifest,
			State: j.life.State(), Phase: phase, Stopped: j.status.stoppedProblem(), Refused: s.refusedRecord,
			NeedsSlots: phase == lifecycle.Requesting || phase == lifecycle.Waiting && j.status.waitingFor != "",
			WaitReason: j.status.waitReason(), LastError: j.status.lastError,
			Attempt: s.attempt, Places: j.tasks.placeOf, FinalLoad: j.tasks.finalLoad,
		}
		if j.saver.saving != nil {
			info.Saving = j.saver.saving.manifest
		}
		return info, nil
	})
}

// pin keeps later sweeps from deleting a manifest's files until release is called. It also returns
// the job's current function and state names. Callers must not share m.
func (h *jobHandle) pin(ctx context.Context, m *checkpoint.Manifest) (names functions.Dictionary, release func(), err error) {
	return h.pinAfter(ctx, m, func(*master) error { return nil })
}

// pinLatest is Pin for the last committed manifest, which it returns.
func (h *jobHandle) pinLatest(ctx context.Context) (latest *checkpoint.Manifest, names functions.Dictionary, release func(), err error) {
	own := new(checkpoint.Manifest)
	names, release, err = h.pinAfter(ctx, own, func(j *master) error {
		m, err := lastCommitted(ctx, j.store)
		if err != nil {
			return status.Error(status.Unavailable, "job-not-running", "the last checkpoint is not known",
				fmt.Sprintf("cannot read the checkpoints of job %s: %v; see weir jobs %[1]s", j.name, err))
		}
		*own = *m
		return nil
	})
	return own, names, release, err
}

func (h *jobHandle) pinAfter(ctx context.Context, m *checkpoint.Manifest, prepare func(*master) error) (functions.Dictionary, func(), error) {
	release := func() {
		h.post(func(_ context.Context, j *master) error { delete(j.store.pinned, m); return nil })
	}
	names, err := ask(ctx, h, func(j *master) (functions.Dictionary, error) {
		j.store.pinned[m] = true
		return *j.store.record.Dictionary(), prepare(j)
	})
	if err != nil {
		release() // the request may still be queued
	}
	return names, release, err
}
