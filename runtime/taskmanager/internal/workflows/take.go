package workflows

import (
	"errors"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore"
)

// Take removes the messages for workflows from a module's batch, and handles them.
func (d *Driver) Take(module int, b *batch.Batch) error {
	n, isolated, rehearses := b.Len, b.Isolated, false
	d.inputs.Reset()
	b.Reset()
	b.Isolated = isolated
	for i := range n {
		m, to := &b.Messages[i], b
		if d.Scope.Plan.Functions[m.Target].Workflow != nil {
			to = &d.inputs
			rehearses = rehearses || d.effects.WasRefused(m)
			if report := d.Chains().EnterWorkflow(m); report != nil {
				d.effects.Deliver(report)
			}
		}
		to.Add(m, functions.Hash(m.Key))
	}
	if d.inputs.Len == 0 {
		return nil
	}
	d.Heat.Add(d.inputs.Messages[:d.inputs.Len], d.Scope.Now)
	if d.Tracer != nil {
		d.Tracer.Begin(&d.inputs)
		defer d.Tracer.End()
	}
	if !rehearses && !d.Capture.Wants(&d.inputs, d.Scope.Steady) {
		if err := d.runBatch(module, &d.inputs); !errors.Is(err, guest.ErrSplit) {
			return err
		}
	}
	for i := range d.inputs.Len {
		if err := d.RunOne(&d.inputs.Messages[i]); err != nil {
			return err
		}
	}
	return nil
}

// RunOne handles one message. If its key is watched, it records the turns that the message causes.
func (d *Driver) RunOne(m *functions.Message) error {
	d.input.Reset()
	d.input.Add(m, functions.Hash(m.Key))
	run := func() error {
		switch status, err := d.overturned(); {
		case err != nil:
			return err
		case status != 0:
			return d.effects.KeepRefused(m, status)
		}
		return d.runBatch(d.Scope.Plan.Functions[m.Target].Module, &d.input)
	}
	if d.Capture.Wants(&d.input, d.Scope.Steady) {
		return d.Capture.Run(d.Scope, d.State, m, 0, run)
	}
	return run()
}

// Discards reports whether m is a result or a cancellation for a run that has ended or is purged. Handling
// it only frees the message. If the run cannot be read, it reports false.
func (d *Driver) Discards(m *functions.Message) bool {
	if !held.ForRun(m) {
		return false
	}
	hash := functions.Hash(m.Key)
	head := []statestore.Entry{{Group: functions.GroupOf(hash, d.Scope.Groups), State: d.Scope.Plan.Functions[m.Target].RunState, Hash: hash, Key: m.Key}}
	if err := d.State.Read(d.Scope.Now, head); err != nil || !head[0].Present {
		return err == nil
	}
	stored, err := workflow.ParseRun(head[0].Value)
	if err != nil {
		return false
	}
	step, isResult := held.StepIn(m.Ext)
	return stored.Status.Finished() || stored.Status == workflow.NotStarted || isResult && step.Run != stored.ID
}

// ForRemoved reports whether m is for a run of f, which is no longer a workflow. Such a run still
// receives its results and signals, and pauses with them.
func ForRemoved(f *plan.Function, m *functions.Message) bool {
	return f.HasRuns && f.Workflow == nil && (held.ForRun(m) || functions.WorkflowAccess(string(abi.PseudoHeader(m.Ext, abi.HeaderHandler))) != "")
}
