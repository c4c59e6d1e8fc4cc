package executor

import (
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ordered"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
)

func (x *Executor) gate() *ordered.Gate {
	if x.Gate == nil {
		x.Gate = ordered.New(x.effects)
	}
	return x.Gate
}

// Merges reports whether RunOrdered delivers the alarms of e. Messages that are already waiting keep
// their order if a new version of their function is not ordered.
func (x *Executor) Merges(e timers.EventIndex) bool {
	if x.Scope.Plan.IsOrdered(e.Function) {
		return true
	}
	if !e.MayHaveWaiting() || int(e.Function) >= len(x.Scope.Plan.Functions) {
		return false
	}
	f := &x.Scope.Plan.Functions[e.Function]
	return f.Module >= 0 && !f.Step && f.Windows == nil && f.Workflow == nil && !f.Remote()
}

// RunOrdered runs up to limit due messages and timers of an ordered function, after the pending batches.
func (x *Executor) RunOrdered(e timers.EventIndex, limit int) error {
	merger, module := x.gate().Merger(e), x.Scope.Plan.Functions[e.Function].Module
	if err := x.Flush(); err != nil {
		return err
	}
	x.Reset()
	b := &x.batches[module]
	for limit > 0 && !x.Queue.HoldsOrdered() {
		taken, err := merger.Fill(&b.Batch, limit)
		if err != nil || taken == 0 {
			return err
		}
		x.Scope.Worked, limit = true, limit-taken
		if err := x.dropRejected(&b.Batch); err != nil {
			return err
		}
		if b.Len > 0 {
			err = x.runBatch(module)
		}
		b.Reset()
		if err != nil {
			return err
		}
	}
	return nil
}

// dropRejected fails the messages whose handlers were removed while they waited. Each message of b
// has its own group.
func (x *Executor) dropRejected(b *batch.Batch) error {
	n := b.Len
	b.Reset()
	for i := range n {
		m := &b.Messages[i]
		if refused := x.Scope.Plan.Functions[m.Target].RejectsWaiting(m); refused == "" {
			b.Add(m, b.Groups[i].Hash)
		} else if err := x.reject(m, refused); err != nil {
			return err
		}
	}
	return nil
}

// EarliestWaiting returns the lowest event time of the task's waiting messages and of the event-time
// timers of ordered functions, or timers.Never. It may be too low.
func (x *Executor) EarliestWaiting() int64 {
	earliest := int64(timers.Never)
	for _, e := range x.Timers.Events() {
		if x.Scope.Plan.IsOrdered(e.Function) {
			earliest = min(earliest, e.Due())
		}
	}
	return earliest
}
