package executor

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/items"
	"github.com/weir-run/weir/runtime/taskmanager/internal/remote"
	"github.com/weir-run/weir/runtime/taskmanager/internal/steps"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/runtime/taskmanager/internal/windows"
	"github.com/weir-run/weir/runtime/taskmanager/internal/workflows"
)

// callModule runs the messages of a module's batch that need not wait for a watermark.
func (x *Executor) callModule(i int) error {
	x.Scope.Worked = true
	if b := &x.batches[i]; x.Scope.Plan.HasOrdered {
		x.finish(b.Messages[:b.Len]) // a waiting message can outlast the replay
		if err := x.gate().Take(&b.Batch); err != nil || b.Len == 0 {
			return err
		}
	}
	return x.runBatch(i)
}

// runBatch passes the messages of a module's batch to their drivers. The window driver also gets
// those for plain functions, because they can carry the results of windows.
func (x *Executor) runBatch(i int) error {
	b := &x.batches[i]
	x.Gauge.Update()
	if x.Gauge.Full() {
		x.postponeUnchecked(&b.Batch)
		if b.Len == 0 {
			return nil
		}
	}
	x.finish(b.Messages[:b.Len])
	if err := x.reportOvertaking(b.Messages[:b.Len]); err != nil {
		return err
	}
	if x.Remote != nil && x.Scope.Plan.Job.Modules[i].Remote() {
		return x.Remote.Run(&b.Batch)
	}
	if x.Scope.Plan.HasWorkflows {
		if err := x.workflowDriver().Take(i, &b.Batch); err != nil || b.Len == 0 {
			return err
		}
	}
	if x.Scope.Plan.HasWindows {
		return x.Windows().Run(i, b)
	}
	return x.plain.Run(i, b)
}

// RunReadOnly returns the response to a read-only request that RunQueued returned.
func (x *Executor) RunReadOnly(m *functions.Message) (items.Response, error) {
	function := &x.Scope.Plan.Functions[m.Target]
	if refused := function.Rejects(m); refused != "" {
		return items.Response{Answer: x.effects.FailRead(m, refused)}, nil
	}
	if function.Workflow != nil {
		answer, err := x.workflowDriver().Read(m)
		return items.Response{Answer: answer}, err
	}
	return x.plain.RunReadOnly(&x.batches[function.Module], m)
}

// reject fails a message that its function cannot run, unless it is for a run of a removed workflow.
func (x *Executor) reject(m *functions.Message, cause string) error {
	if workflows.ForRemoved(&x.Scope.Plan.Functions[m.Target], m) {
		return x.workflowDriver().RunOne(m)
	}
	return x.effects.Record(m, 0, false, x.effects.HistoryFor(m), func() error { return x.effects.Fail(m, cause, false) })
}

// Crowded reports whether more input would evict active workflow runs from the guest's cache.
func (x *Executor) Crowded() bool {
	return x.workflows != nil && x.Queue.Ready() > 0 && x.workflows.Crowded()
}

// OpenRemote sets x.Remote if the job has endpoints.
func (x *Executor) OpenRemote(open func(string, *functions.Endpoint) (remote.Client, error), wake chan struct{}) (err error) {
	x.Remote, err = remote.New(x.effects, open, wake)
	return err
}

// Windows returns the task's window driver.
func (x *Executor) Windows() *windows.Driver {
	if x.windows == nil {
		x.windows = windows.New(x.effects, x.guest)
	}
	return x.windows
}

// Chain returns the task's chain of steps.
func (x *Executor) Chain() *steps.Chain {
	if x.chain == nil {
		x.chain = steps.New(x.effects, x.guest)
	}
	return x.chain
}

func (x *Executor) workflowDriver() *workflows.Driver {
	if x.workflows == nil {
		x.workflows = workflows.New(x.effects, x.guest)
		x.workflows.FiredEarly = func(name []byte, d *timers.Delayed) error { return x.noteFired(name, d, d.Due) }
	}
	return x.workflows
}
