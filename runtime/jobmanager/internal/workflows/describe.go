package workflows

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/weir-run/weir/internal/base/stacktrace"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

const (
	// maxWaiting limits the open steps in a summary.
	maxWaiting = 8
	// maxSummaryError limits the characters of an error in a summary.
	maxSummaryError = 1000
)

// summaryOf and detailOf return copies, because a run refers to the buffer of a scan.
func summaryOf(r *statequery.Run) WorkflowRun {
	waiting := r.Waiting()
	module, earlier := r.Digest()
	return WorkflowRun{
		Module: module, EarlierCode: earlier,
		Workflow: r.Workflow.String(), Key: string(r.Key), KeyBytes: statequery.BinaryKey(string(r.Key)),
		Version: int(r.Version), Status: r.Status.String(), Started: timeOf(cmp.Or(r.Started, r.Updated)), Updated: timeOf(r.Updated),
		Cancelling: r.Cancelled && !r.Status.Finished(), Attempts: int(r.Attempts), Generation: int(r.Generation),
		Error:  fmt.Sprintf("%.*s", maxSummaryError, stacktrace.Strip(r.Failure())),
		Resets: int(r.Resets), Duplicates: int(r.Duplicates), Conflicts: int(r.Conflicts), Unread: r.UnreadSignals(),
		StepCount: int(r.Steps), JournalBytes: r.Bytes, Waiting: stepsOf(waiting[:min(len(waiting), maxWaiting)]),
	}
}

func detailOf(ctx context.Context, state *statequery.Snapshot, r *statequery.Run) (WorkflowRunDetail, error) {
	journal, err := r.History()
	if err != nil {
		return WorkflowRunDetail{}, err
	}
	input, err := r.Input()
	if err != nil {
		return WorkflowRunDetail{}, err
	}
	d := WorkflowRunDetail{
		WorkflowRun: summaryOf(r), Input: valueOf(input), Result: valueOf(r.Result.Value), Where: stacktrace.Source(r.Failure()),
		Steps: stepsOf(workflow.FoldReads(workflow.Steps(&r.Run, journal))), Signals: []WorkflowSignal{},
	}
	d.Error = stacktrace.Strip(r.Failure())
	d.Waiting = slices.DeleteFunc(d.Waiting, func(open WorkflowStep) bool {
		return !slices.ContainsFunc(d.Steps, func(s WorkflowStep) bool { return s.Number == open.Number && s.Status == open.Status })
	})
	for i := range journal {
		if event := &journal[i].Event; event.Kind == abi.RecordCancel {
			d.CancelReason = cmp.Or(d.CancelReason, string(event.Aux))
		}
	}
	for _, queued := range r.Inbox {
		if len(queued.Signal) == 0 {
			continue
		}
		event, err := r.Event(workflow.ID{Kind: workflow.Inbox, Number: queued.Number})
		if err != nil {
			return d, err
		}
		d.Signals = append(d.Signals, WorkflowSignal{Name: string(queued.Signal), Time: timeOf(event.Time), Value: valueOf(event.Value)})
	}
	retries, err := state.Retries(ctx, r)
	addRetries(d.Steps, retries)
	addRetries(d.Waiting, retries)
	return d, err
}

func addRetries(steps []WorkflowStep, retries map[int]statequery.StepRetry) {
	for i := range steps {
		s := &steps[i]
		if retry, ok := retries[s.Number]; ok && s.Status == "waiting" {
			s.Attempts, s.LastError, s.Due = retry.Attempts, retry.LastError, timeOf(retry.Due)
		}
	}
}

func stepsOf(steps []workflow.Step) []WorkflowStep {
	views := make([]WorkflowStep, len(steps))
	for i := range steps {
		views[i] = stepOf(&steps[i])
	}
	return views
}

func stepOf(s *workflow.Step) WorkflowStep {
	return WorkflowStep{
		Number: int(s.Number), Kind: s.Kind, Target: s.Name, Key: s.Key, KeyBytes: statequery.BinaryKey(s.Key), Status: s.Status, Code: s.Code, Error: s.Error,
		Started: timeOf(s.Started), Ended: timeOf(s.Finished), Due: timeOf(s.Due), Result: valueOf(s.Result), Received: s.Received,
		Input: valueOf(s.Input), Truncated: s.Truncated && s.Input != nil, IdempotencyKey: s.IdempotencyKey,
	}
}

// HideRequestBodies removes what a viewer must not see, because it may hold credentials.
func (d *WorkflowRunDetail) HideRequestBodies() {
	for i := range d.Steps {
		if s := &d.Steps[i]; s.Kind == "request" {
			s.Input, s.Truncated = nil, false
		}
	}
}

func valueOf(b []byte) *WorkflowValue {
	switch {
	case len(b) == 0:
		return nil
	case utf8.Valid(b):
		return &WorkflowValue{Text: string(b)}
	}
	return &WorkflowValue{Bytes: bytes.Clone(b)}
}

func timeOf(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}
