// Package workflows lets operators inspect and control workflow runs. See [Service].
package workflows

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// concurrentReads limits the listings, and separately the lookups, that hold a key group in memory.
const concurrentReads = 4

// Service lists, describes, signals, cancels, resumes and repairs runs.
//
// Reads use a checkpoint or savepoint, so they work for stopped jobs and do not wake sleeping ones.
// Changes are calls to the handlers that tasks provide for every workflow, and return after the commit.
type Service struct {
	find           func(job string) (*master.Handle, error)
	snapshots      *snapshots.Reader
	dispatch       Dispatch
	allSupport     func(feature string) bool // of the cluster's processes
	scans, lookups *share.Pool
}

// Dispatch sends a call to a task of a job, which it wakes if necessary.
type Dispatch func(context.Context, *master.Handle, *router.Call) (router.Answer, error)

// NewService returns a Service.
func NewService(find func(job string) (*master.Handle, error), reader *snapshots.Reader, dispatch Dispatch, allSupport func(string) bool) *Service {
	return &Service{find, reader, dispatch, allSupport, share.NewPool(concurrentReads, 0), share.NewPool(concurrentReads, 0)}
}

// RunID identifies a run.
type RunID struct {
	Job      string
	Workflow functions.TypeName
	Key      string
}

// List returns a page of runs. It reads the heads of all runs, but keeps only the page in memory.
func (s *Service) List(ctx context.Context, job string, filter Filter) (WorkflowRuns, error) {
	p, err := newPager(filter)
	if err != nil {
		return WorkflowRuns{}, err
	}
	var page WorkflowRuns
	err = s.read(ctx, s.scans, RunID{Job: job, Workflow: filter.Workflow}, filter.At, func(h *master.Handle, state *statequery.Snapshot) error {
		if err := state.Runs(ctx, statequery.RunScan{Workflows: state.Workflows(), Now: time.Now().UnixMilli()}, p.add); err != nil {
			return err
		}
		page = p.page()
		page.Checkpoint, page.Age = state.Manifest.Number, statequery.AgeMillis(state.Manifest.Time)
		for _, t := range state.Workflows() {
			if counts := p.countsOf(t); len(counts) > 0 || checkDeployed(h, t) == nil {
				page.Workflows = append(page.Workflows, WorkflowCount{Workflow: t.String(), Runs: counts})
			}
		}
		return nil
	})
	return page, err
}

// Describe returns a run with its steps. at is a checkpoint number, a savepoint, or empty for the latest
// checkpoint.
func (s *Service) Describe(ctx context.Context, id RunID, at string) (detail WorkflowRunDetail, err error) {
	err = s.read(ctx, s.lookups, id, at, func(h *master.Handle, state *statequery.Snapshot) error {
		scan := statequery.RunScan{Workflows: []functions.TypeName{id.Workflow}, Key: []byte(id.Key), Journals: true, Now: time.Now().UnixMilli()}
		err := state.Runs(ctx, scan, func(runs []statequery.Run) (err error) {
			if len(runs) > 0 {
				detail, err = detailOf(ctx, state, &runs[0])
				detail.Namespace = h.Spec().Namespace
			}
			return err
		})
		if detail.Checkpoint = state.Manifest.Number; err == nil && detail.Status == "" {
			return noSuchRun(id, detail.Checkpoint)
		}
		return err
	})
	return detail, err
}

func noSuchRun(id RunID, checkpoint uint64) error {
	return status.Error(status.NotFound, "workflow-not-found", "no such run", fmt.Sprintf(
		"%s has no run %.200q as of checkpoint %d; it has not started, or has finished and expired", id.Workflow, id.Key, checkpoint))
}

// read waits for its turn, and calls do while the state is pinned. id.Workflow may be empty.
func (s *Service) read(ctx context.Context, turn *share.Pool, id RunID, at string, do func(*master.Handle, *statequery.Snapshot) error) error {
	h, err := s.find(id.Job)
	if err != nil {
		return err
	}
	holder := share.Holder{Namespace: h.Spec().Namespace}
	if err := turn.Wait(ctx, holder); err != nil {
		return err
	}
	defer turn.Release(holder, 0)
	state, err := s.snapshots.Open(ctx, h, at)
	if err != nil {
		return err
	}
	defer state.Release()
	if id.Workflow != (functions.TypeName{}) && !slices.Contains(state.Workflows(), id.Workflow) {
		if err := checkDeployed(h, id.Workflow); err != nil {
			return err
		}
	}
	return do(h, &state.Snapshot)
}

// checkDeployed returns an error unless the job's current version has the workflow.
func checkDeployed(h *master.Handle, workflow functions.TypeName) error {
	all := jobspec.Workflows(h.Spec())
	if slices.Contains(all, workflow) {
		return nil
	}
	return status.Error(status.NotFound, "unknown-workflow", "no such workflow",
		fmt.Sprintf("the current version of job %s has no workflow %s; its workflows are %v", h.Name, workflow, all))
}

// RefuseState returns an error if a function is a workflow, whose state and timers only Weir may change
// or interpret.
func RefuseState(h *master.Handle, function functions.TypeName) error {
	if !slices.Contains(jobspec.Workflows(h.Spec()), function) {
		return nil
	}
	return status.Error(status.Conflict, "workflow-state", "a workflow has runs instead of state", fmt.Sprintf(
		"%s is a workflow\nread its runs with weir workflows list or describe, and change them with signal, cancel, resume, reset or purge", function))
}
