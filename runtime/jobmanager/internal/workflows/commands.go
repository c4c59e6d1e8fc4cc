package workflows

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore"
)

const (
	// commandLimit bounds one command, in addition to the job's checkpoint interval.
	commandLimit = time.Minute
	// concurrentCommands is the number of runs that are changed at once, and so share a commit.
	concurrentCommands = 256
)

// Signal is a signal to send to a run.
type Signal struct {
	Name        string
	Value       []byte
	Idempotency string // optional; a repeated signal with the same one is dropped
}

// Signal sends a signal. If the run has not started, the signal is kept and the run is pending.
func (s *Service) Signal(ctx context.Context, id RunID, signal Signal) (WorkflowRunDetail, error) {
	if !abi.ValidSignal(signal.Name) {
		return WorkflowRunDetail{}, status.Error(status.Malformed, "bad-signal", "invalid signal name",
			fmt.Sprintf("%.256q: use 1 to 200 letters, digits, '.', '_' and '-'", signal.Name))
	}
	return s.command(ctx, id, router.Call{Handler: functions.WorkflowSignal + signal.Name, Body: signal.Value, Idempotency: signal.Idempotency})
}

// Ask sends a query or an update, and returns the reply. prefix is [functions.WorkflowQuery] or
// [functions.WorkflowUpdate].
func (s *Service) Ask(ctx context.Context, id RunID, prefix string, message Signal) (WorkflowValue, error) {
	if !abi.ValidSignal(message.Name) {
		return WorkflowValue{}, status.Error(status.Malformed, "bad-handler", "invalid handler name",
			fmt.Sprintf("%.256q: use 1 to 200 letters, digits, '.', '_' and '-'", message.Name))
	}
	call := router.Call{Handler: prefix + message.Name, Body: message.Value, Idempotency: message.Idempotency}
	h, release, err := s.reach(ctx, id, call.Handler)
	if err != nil {
		return WorkflowValue{}, err
	}
	defer release()
	reply, err := s.send(ctx, h, id, call)
	return *cmp.Or(valueOf(reply), &WorkflowValue{}), err
}

// Cancellation describes how a run is cancelled.
type Cancellation struct {
	Reason    string
	Interrupt bool // also fail the function and service calls in flight
	Force     bool // end the run without running its code; takes precedence over Interrupt
}

// Cancel cancels a run. The run may still be compensating when Cancel returns.
func (s *Service) Cancel(ctx context.Context, id RunID, how Cancellation) (WorkflowRunDetail, error) {
	call := router.Call{Handler: functions.WorkflowCancel, Body: []byte(how.Reason)}
	if how.Force {
		call.Handler = functions.WorkflowKill
	} else if how.Interrupt {
		call.Handler = functions.WorkflowInterrupt
	}
	return s.command(ctx, id, call)
}

// Resume continues a paused run. It returns an error if the run pauses again at once.
func (s *Service) Resume(ctx context.Context, id RunID) (WorkflowRunDetail, error) {
	return s.command(ctx, id, router.Call{Handler: functions.WorkflowResume})
}

// ResumeAll resumes the runs of a workflow that are paused in the latest checkpoint. If it is
// interrupted, it can be repeated.
func (s *Service) ResumeAll(ctx context.Context, job string, workflowType functions.TypeName) (ResumedRuns, error) {
	return s.resumeAll(ctx, job, workflowType, func(string) bool { return true })
}

func (s *Service) resumeAll(ctx context.Context, job string, workflowType functions.TypeName, selects func(cause string) bool) (ResumedRuns, error) {
	h, release, err := s.reach(ctx, RunID{Job: job, Workflow: workflowType}, functions.WorkflowResume)
	if err != nil {
		return ResumedRuns{}, err
	}
	defer release()
	state, err := s.snapshots.Open(ctx, h, "")
	if err != nil {
		return ResumedRuns{}, err
	}
	defer state.Release()
	var resumed, paused atomic.Int64
	senders, sending := errgroup.WithContext(ctx)
	senders.SetLimit(concurrentCommands)
	resume := func(key string) error {
		switch _, err := s.send(sending, h, RunID{job, workflowType, key}, router.Call{Handler: functions.WorkflowResume}); {
		case status.Is(err, "workflow-finished") || status.Is(err, "workflow-not-found"): // since the checkpoint
			return nil
		case status.Is(err, "workflow-paused"):
			paused.Add(1)
		case err != nil:
			return err
		}
		resumed.Add(1)
		return nil
	}
	earlier := map[string]bool{} // the keys of the paused runs on earlier code
	scan := statequery.RunScan{Workflows: []functions.TypeName{workflowType}, Now: time.Now().UnixMilli()}
	err = state.Runs(sending, scan, func(runs []statequery.Run) error {
		for i := 0; i < len(runs) && sending.Err() == nil; i++ {
			if runs[i].Status == workflow.Paused && selects(runs[i].Cause) {
				key := string(runs[i].Key)
				if _, is := runs[i].Digest(); is {
					earlier[key] = true
				}
				senders.Go(func() error { return resume(key) })
			}
		}
		return sending.Err()
	})
	err = cmp.Or(senders.Wait(), err)
	done := ResumedRuns{Resumed: int(resumed.Load()), Paused: int(paused.Load())}
	if err == nil && len(earlier) > 0 {
		if done.Stayed, err = s.countOnEarlierCode(ctx, h, scan, earlier); err != nil {
			err = fmt.Errorf("the runs are resumed, but their code cannot be read: %v", err) // not wrapped, as in command
		}
	}
	return done, err
}

// countOnEarlierCode counts the runs of the given keys that are on earlier code in the latest checkpoint.
func (s *Service) countOnEarlierCode(ctx context.Context, h *master.Handle, scan statequery.RunScan, keys map[string]bool) (n int, _ error) {
	state, err := s.snapshots.Open(ctx, h, "")
	if err != nil {
		return 0, err
	}
	defer state.Release()
	err = state.Runs(ctx, scan, func(runs []statequery.Run) error {
		for i := range runs {
			if _, earlier := runs[i].Digest(); earlier && keys[string(runs[i].Key)] {
				n++
			}
		}
		return nil
	})
	return n, err
}

// command sends a call to a run, and describes the run after the commit.
func (s *Service) command(ctx context.Context, id RunID, call router.Call) (WorkflowRunDetail, error) {
	if len(id.Key) == 0 || len(id.Key) > statestore.MaxKeyBytes {
		return WorkflowRunDetail{}, status.Error(status.Malformed, "bad-key", "invalid key length",
			fmt.Sprintf("the key has %d bytes; it must have 1 to %d", len(id.Key), statestore.MaxKeyBytes))
	}
	h, release, err := s.reach(ctx, id, call.Handler)
	if err != nil {
		return WorkflowRunDetail{}, err
	}
	defer release()
	if _, err := s.send(ctx, h, id, call); err != nil {
		return WorkflowRunDetail{}, err
	}
	detail, err := s.Describe(ctx, id, "")
	if call.Handler == functions.WorkflowKill && status.Is(err, "workflow-not-found") { // it was pending, so nothing is kept
		killed := statequery.Run{Workflow: id.Workflow, Key: []byte(id.Key), Run: workflow.Run{Status: workflow.Cancelled}}
		return WorkflowRunDetail{WorkflowRun: summaryOf(&killed), Steps: []WorkflowStep{}, Signals: []WorkflowSignal{}}, nil
	}
	if err != nil { // not wrapped, because its code would suggest that nothing has happened
		return detail, fmt.Errorf("the request is committed, but the run cannot be read: %v", err)
	}
	return detail, nil
}

// reach finds the job of a workflow, and keeps a bounded job running until release is called.
func (s *Service) reach(ctx context.Context, id RunID, handler string) (h *master.Handle, release func(), err error) {
	if h, err = s.find(id.Job); err != nil {
		return nil, nil, err
	}
	if err := s.checkCommand(ctx, h, id, handler); err != nil {
		return nil, nil, err
	}
	if release, err = h.HoldOpen(ctx); err != nil {
		release()
		return nil, nil, err
	}
	return h, release, nil
}

// checkCommand refuses commands for a workflow that is not deployed, except for killing one of its runs.
func (s *Service) checkCommand(ctx context.Context, h *master.Handle, id RunID, handler string) error {
	err := checkDeployed(h, id.Workflow)
	if err == nil || id.Key == "" {
		return err
	}
	if _, err := s.Describe(ctx, id, ""); err != nil {
		return err
	}
	if handler != functions.WorkflowKill {
		return status.Error(status.NotFound, "unknown-workflow", "no such workflow", fmt.Sprintf(
			"job %s no longer has workflow %s; deploy it again, or end the run with weir workflows cancel --force", h.Name, id.Workflow))
	}
	successor, _ := h.Function(id.Workflow) // zero unless a function has taken the name
	if successor.Step || slices.ContainsFunc(successor.Handlers, func(s functions.HandlerSpec) bool { return s.Name == handler }) {
		return err // that function would get the call
	}
	return nil
}

func (s *Service) send(ctx context.Context, h *master.Handle, id RunID, call router.Call) (body []byte, _ error) {
	if stopped := h.StoppedProblem(); stopped != nil && !h.Holding() {
		return nil, stopped
	}
	job := h.Spec()
	ctx, cancel := context.WithTimeout(ctx, commandLimit+job.Checkpoints.Interval)
	defer cancel()
	call.Namespace, call.Type, call.Key, call.Policy = job.Namespace, id.Workflow.String(), []byte(id.Key), router.Trusted
	answer, err := s.dispatch(ctx, h, &call)
	if err == nil && answer.Problem != nil {
		return nil, answer.Problem
	}
	return answer.Body, err
}
