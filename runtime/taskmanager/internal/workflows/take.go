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
	switch {
	case rehearses || d.Capture.Wants(&d.inputs, d.Scope.Steady):
		return d.runEach(&d.inputs)
	case !mixesQuiet(&d.inputs):
		return d.runAll(module, &d.inputs)
	}
	d.part.Reset()
	for i := range d.inputs.Len {
		m := &d.inputs.Messages[i]
		hash := functions.Hash(m.Key)
		if d.part.Has(m, hash) {
			if err := d.runAll(module, &d.part); err != nil {
				return err
			}
			d.part.Reset()
		}
		d.part.Add(m, hash)
	}
	return d.runAll(module, &d.part)
}

func (d *Driver) runAll(module int, b *batch.Batch) error {
	if err := d.runBatch(module, b); !errors.Is(err, guest.ErrSplit) {
		return err
	}
	return d.runEach(b)
}

func (d *Driver) runEach(b *batch.Batch) error {
	for i := range b.Len {
		if err := d.RunOne(&b.Messages[i]); err != nil {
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
	stored, err := d.readHead(m.Target, m.Key)
	if err != nil {
		return false
	}
	step, isResult := held.StepIn(m.Ext)
	return stored.Status.Finished() || stored.Status == workflow.NotStarted || isResult && step.Run != stored.ID
}

// readHead returns the run of a key outside a batch.
func (d *Driver) readHead(function uint16, key []byte) (workflow.Run, error) {
	hash := functions.Hash(key)
	head := []statestore.Entry{{Group: functions.GroupOf(hash, d.Scope.Groups), State: d.Scope.Plan.Functions[function].RunState, Hash: hash, Key: key}}
	if err := d.State.Read(d.Scope.Now, head); err != nil || !head[0].Present {
		return workflow.Run{}, err
	}
	return workflow.ParseRun(head[0].Value)
}

// ForRemoved reports whether m is for a run of f, which is no longer a workflow. Such a run still
// receives its results and signals, and pauses with them.
func ForRemoved(f *plan.Function, m *functions.Message) bool {
	return f.HasRuns && f.Workflow == nil && (held.ForRun(m) || functions.WorkflowAccess(string(abi.PseudoHeader(m.Ext, abi.HeaderHandler))) != "")
}
