package weir

import (
	"slices"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// condition is a call of Condition that has to wait.
type condition struct {
	pending
	holds func() bool
	met   bool
}

// Condition waits until holds returns true. Weir calls it whenever all branches are blocked, so it must
// only read variables. The error is that of a cancellation. It needs edition 2.
func (wf *Workflow) Condition(holds func() bool) error {
	_, err := wf.run.awaitCondition(holds, &abi.Record{Flags: abi.FlagEndless})
	return err
}

// ConditionWithin is like Condition, but returns false after the timeout.
func (wf *Workflow) ConditionWithin(timeout time.Duration, holds func() bool) (met bool, err error) {
	return wf.run.awaitCondition(holds, &abi.Record{Time: ceilMillis(timeout)})
}

func (r *workflowRun) awaitCondition(holds func() bool, sleep *abi.Record) (bool, error) {
	if !r.enterEdition2("Condition") {
		return false, errGoroutine
	}
	if r.registered && r.canMark() && holds() { // a signal that is already queued may change that
		r.await(r.mark(r.now*1000 + 999))
	}
	if holds() {
		return true, nil
	}
	c := &condition{pending: pending{kind: abi.RecordSleep, name: "condition", endless: sleep.Flags != 0}, holds: holds}
	sleep.Name = bytesOf(c.name)
	r.begin(&c.pending, sleep)
	r.conditions = append(r.conditions, c)
	r.await(&c.pending)
	r.conditions = slices.DeleteFunc(r.conditions, func(other *condition) bool { return other == c })
	return c.met, c.err
}

// meetCondition completes the oldest condition that holds, and reports whether there is one. Its branch
// then runs before the others are checked, so it can rely on the condition.
func (r *workflowRun) meetCondition() bool {
	if len(r.conditions) == 0 {
		return false
	}
	r.fork(nil, func() { // for panics and the run's methods
		if i := slices.IndexFunc(r.conditions, func(c *condition) bool { return c.holds() }); i >= 0 {
			c := r.conditions[i]
			c.met = true
			r.drop(&c.pending, 0)
			r.complete(&c.pending, r.arrival)
		}
	})
	return len(r.ready) > 0
}
