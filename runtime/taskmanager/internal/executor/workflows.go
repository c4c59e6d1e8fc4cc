package executor

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/workflows"
	"github.com/weir-run/weir/sdk/abi"
)

// fuelPerNanosecond approximates how functions/wasm converts a module's time limit.
const fuelPerNanosecond = 4

// workflowHost implements workflows.Executor.
type workflowHost struct {
	windowHost
	driver      *workflows.Driver
	inputs      batch.Batch
	input       batch.Batch // scratch for runCaptured
	activations invocation
	staged      []effect
	applied     int
}

// workflowsOf returns the task's workflow host, which it creates on first use.
func workflowsOf(x *Executor) *workflowHost {
	if x.workflows == nil {
		h := &workflowHost{windowHost: windowHost{x}}
		h.driver = workflows.New(workflows.Config{
			Executor: h, Batch: &h.activations.Batch, Scope: x.scope, State: x.state, Queue: x.queue,
			Timers: x.timers, Output: x.output, Meter: x.meter, Writes: &x.applier.writes,
		})
		x.workflows = h
	}
	return x.workflows
}

// Crowded reports whether more input would evict active workflow runs from the guest's cache.
func (x *Executor) Crowded() bool {
	return x.workflows != nil && x.queue.Ready() > 0 && x.workflows.driver.Crowded()
}

// extract removes the messages for workflows from a module's batch, and handles them.
func (h *workflowHost) extract(module int) error {
	b := &h.batches[module]
	n, isolated := b.Len, b.Isolated
	h.inputs.Reset()
	b.Reset()
	for i := range n {
		m, to := &b.Messages[i], &b.Batch
		if h.scope.Plan.Functions[m.Target].Workflow != nil {
			to = &h.inputs
			h.applier.deliverIfAny(firings.Chains{Scope: h.scope}.EnterWorkflow(m))
		}
		to.Add(m, functions.Hash(m.Key))
	}
	if b.Isolated = isolated; h.inputs.Len == 0 {
		return nil
	}
	h.Heat.Add(h.inputs.Messages[:h.inputs.Len], h.scope.Now)
	if h.tracer != nil {
		h.tracer.Begin(&h.inputs)
		defer h.tracer.End()
	}
	if h.Capture.Active() && h.Capture.Wants(&h.inputs, h.scope.Steady) {
		return h.runCaptured(module)
	}
	return h.driver.Run(module, &h.inputs)
}

// runCaptured handles the inputs one by one, and records each watched one with the turns that it causes.
func (h *workflowHost) runCaptured(module int) (err error) {
	run := func() error { return h.driver.Run(module, &h.input) }
	for i := 0; i < h.inputs.Len && err == nil; i++ {
		m := &h.inputs.Messages[i]
		h.input.Reset()
		if h.input.Add(m, functions.Hash(m.Key)); h.Capture.Wants(&h.input, h.scope.Steady) {
			err = recordCall(h.Executor, m, 0, run)
		} else {
			err = run()
		}
	}
	return err
}

func (h *workflowHost) TurnFailed(cause string) { h.applier.captured.Failed(cause) }

// reject fails a message that its function cannot run. A run whose workflow was removed still
// receives its results and signals, and pauses with them.
func (x *Executor) reject(m *functions.Message, cause string) error {
	f := &x.scope.Plan.Functions[m.Target]
	if !f.HasRuns || f.Workflow != nil || !held.ForRun(m) && functions.WorkflowAccess(string(abi.PseudoHeader(m.Ext, abi.HeaderHandler))) == "" {
		return x.fail(m, cause)
	}
	h := workflowsOf(x)
	h.inputs.Reset()
	h.inputs.Add(m, functions.Hash(m.Key))
	return h.driver.Run(f.Module, &h.inputs)
}

func (h *workflowHost) Call(module int) (result *abi.Result, used float64, trap string, err error) {
	fuel, trap, err := h.callStateless(module, &h.activations, nil)
	return &h.activations.result, float64(fuel) / float64(max(1, fuelPerNanosecond*h.scope.Plan.Job.Modules[module].Time)), trap, err
}

func (h *workflowHost) Stage(caller *plan.Function, op abi.Op, ext []byte) error {
	h.staged = append(h.staged, effect{Op: op, link: ext})
	return h.applier.checkOp(caller, &h.staged[len(h.staged)-1])
}

func (h *workflowHost) ApplyNext(m *functions.Message, link []byte) {
	op := &h.staged[h.applied]
	if link != nil {
		op.link = link
	}
	if record := h.applier.captured; record != nil {
		record.Effect(&op.Op, op.target, op.handler, op.egress)
	}
	switch h.applied++; op.Kind {
	case abi.Egress:
		h.applier.emit(m, op)
	case abi.Request:
		h.applier.request(m, op)
	default:
		op.mark = firings.Chains{Scope: h.scope}.LeaveWorkflow(m.Target)
		h.applier.addMark(op)
		h.applier.send(m, op, m.Time)
	}
}

func (h *workflowHost) Discard() { h.staged, h.applied = h.staged[:0], 0 }

func (h *workflowHost) Report(m functions.Message, failure *router.Problem) {
	if failure != nil {
		h.applier.reportFailure(&m, *failure)
	} else {
		h.applier.link(&m, nil)
	}
}

func (h *workflowHost) Resolve(m *functions.Message, caller []byte, result *abi.Record) {
	h.applier.resolve(m, caller, result)
}
