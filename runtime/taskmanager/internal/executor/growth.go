package executor

import (
	"cmp"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
)

// postponeUnchecked removes the messages that must wait for room from a batch. It is for workflows,
// remote functions and windows, whose effects cannot be discarded after a check of their size.
func (x *Executor) postponeUnchecked(b *batch.Batch) {
	n, isolated := b.Len, b.Isolated
	b.Reset()
	b.Isolated = isolated
	for i := range n {
		if m := &b.Messages[i]; x.needsRoom(m) {
			x.Postpone(m)
		} else if !x.Queue.ParkIfBlocked(m) {
			b.Add(m, functions.Hash(m.Key))
		}
	}
}

func (x *Executor) needsRoom(m *functions.Message) bool {
	f := &x.Scope.Plan.Functions[m.Target]
	unchecked := f.Workflow != nil || f.Remote()
	if m.Kind != functions.KindRequest {
		// Work in progress may end, and free its data. Nobody can drop a result, so it must not outlast its run.
		return unchecked && x.Gauge.Overdrawn() && (f.Workflow == nil || !x.workflowDriver().Discards(m))
	}
	return (unchecked || f.Windows != nil) && !endsOrReadsRun(f, m)
}

// Frees reports whether a request would free stored data, or end a run. It applies no effects. The
// batches must be empty.
func (x *Executor) Frees(m *functions.Message) (bool, error) {
	f := &x.Scope.Plan.Functions[m.Target]
	if ends := endsOrReadsRun(f, m); ends || f.Step || f.Rejects(m) != "" || x.needsRoom(m) {
		return ends, nil
	}
	frees, err := x.plain.Frees(&x.batches[f.Module], m)
	return frees, cmp.Or(err, x.State.Trim())
}

// endsOrReadsRun reports whether m is a request for a workflow run that needs no room.
func endsOrReadsRun(f *plan.Function, m *functions.Message) bool {
	switch string(abi.PseudoHeader(m.Ext, abi.HeaderHandler)) {
	case functions.WorkflowResult, functions.WorkflowStatus, functions.WorkflowCancel, functions.WorkflowKill:
		return f.HasRuns
	}
	return functions.Ext(m.Ext, tags.Repair) != nil
}
