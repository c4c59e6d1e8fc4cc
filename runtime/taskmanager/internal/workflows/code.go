package workflows

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/taskmanager/internal/guest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// code is where a run's activations go. The zero value is the workflow's current module.
type code struct {
	*checkpoint.RunCode
	instance *guest.Earlier
}

// listed returns the entry of the run's code, or nil if the run has the current module's mark.
func (r *run) listed() *checkpoint.RunCode {
	if r.machine.Run.Code == r.function.Mark && r.function.Workflow != nil {
		return nil
	}
	return r.driver.Scope.Plan.Code.Of(r.function.Name, &r.machine.Run)
}

// undecided reports whether the run has yet to try the current module.
func (r *run) undecided() bool {
	head, f := &r.machine.Run, r.function
	return head.Code != f.Mark && head.Tried != f.Code && head.Entries > 0 && f.Workflow != nil && !runcode.Keeps(r.listed(), head)
}

// decide moves a run to the current module if that can replay it, unless the run keeps its code. The
// decision commits with the run's next steps.
func (r *run) decide() {
	switch head := &r.machine.Run; {
	case head.Status != workflow.Running:
	case head.Keeps && runcode.PauseIfWithdrawn(r.listed(), head): // it has started or resumed in this batch
		r.reportPause()
	case r.due() != nil:
		r.catchUp()
	case r.unlisted():
		r.machine.Pause("the job no longer has the code of the run; weir workflows move switches it to the current code")
		r.reportPause()
	case !r.undecided():
		if err := r.checkInput(); err != nil {
			r.machine.Pause("the run has continued as new, but the current code cannot read the input that earlier code wrote. " +
				"Deploy code that reads it and resume the run, or let this code have it: weir workflows restart TYPE KEY --new-keys all. The cause: " + err.Error())
			r.reportPause()
		}
	default:
		if err := r.try(); err != nil {
			r.log(abi.LogInfo, "run stays on its code", "to move it, reset or restart it; the current code cannot replay it: "+err.Error())
			r.machine.Stay(r.listed().ID, r.function.Code)
		} else {
			r.machine.MoveToCurrent()
		}
	}
}

// checkInput returns an error if the current code would reject the input that other code wrote for the
// run's next generation, or would drop a field of it.
func (r *run) checkInput() error {
	start, foreign := r.machine.ForeignInput()
	if !foreign {
		return nil
	}
	current := r.currentInput(slices.Max(r.machine.Config.Versions), start)
	if !r.machine.Config.Keeps {
		current.describe = nil
		return r.driver.loses(start.Value, current, func() *decoder { return nil })
	}
	return r.driver.loses(start.Value, current, func() *decoder {
		head := &r.machine.Run
		if head.Code == r.function.Mark {
			return r.currentInput(head.Version, start)
		}
		return r.ownInput(r.driver.Scope.Plan.Code.ByID(head.Code), start)
	})
}

// try returns why the current module cannot take over a run that is on earlier code, or nil. It changes
// nothing.
func (r *run) try() error { return r.tryOn(code{}) }

// tryOn is try for any code.
func (r *run) tryOn(c code) error {
	d, head, f := r.driver, &r.machine.Run, r.function
	if own := r.listed(); own == nil && !r.unlisted() || own != nil && own.Current || f.Workflow == nil {
		return nil
	}
	journal, err := workflow.ReadJournal(head, r.Get)
	if err != nil {
		return err
	}
	d.guest.Mute(true) // code that diverges may panic
	defer d.guest.Mute(false)
	spec, edition := f.Workflow, f.Edition
	if c.RunCode != nil {
		spec, edition = c.instance.Description().Functions[c.Index].Workflow, abi.Edition(c.Edition)
	}
	return runcode.Try(d.Scope.Plan.Job, spec, edition, head, journal, r.guest(c))
}

// refuseReset returns why a run cannot move to the current code with the steps before toStep, or "".
// Such a reset would take its own code from a run, and leave it paused.
func (r *run) refuseReset(toStep uint32) string {
	if toStep <= 1 {
		return ""
	}
	err := r.try()
	switch d, diverges := errors.AsType[*workflow.Divergence](err); {
	case err == nil, diverges && toStep <= d.Step:
		return ""
	case diverges:
		return fmt.Sprintf("a reset moves the run to the current code, which differs from step %d on; reset to that step or an earlier one", d.Step)
	default:
		return fmt.Sprintf("a reset moves the run to the current code, but %v; restart the run instead", err)
	}
}

// open returns the code of an entry, which may be nil, or else the milliseconds after which it may be
// loaded.
func (r *run) open(entry *checkpoint.RunCode) (_ code, delay int64, _ error) {
	if entry == nil || entry.Current && entry.ID == r.function.Mark {
		return code{}, 0, nil
	}
	instance, delay, err := r.driver.guest.Earlier(r.function.Module, entry.Digest)
	if err != nil {
		err = fmt.Errorf("cannot load the run's module %s: %w; upload it with POST /v1/modules and resume the run, or reset or restart the run, which moves it to the current code", entry.Digest, err)
	}
	return code{entry, instance}, delay, err
}

// loaded reports whether the run's code is ready for d.call. Otherwise the run waits for it or pauses.
func (r *run) loaded() bool {
	if due := r.due(); due != nil { // catchUp waits for that code
		_, delay, _ := r.open(due)
		r.machine.Suspend(delay)
		return false
	}
	c, delay, err := r.open(r.listed())
	switch {
	case err != nil:
		r.machine.Pause(err.Error())
		r.reportPause()
	case delay > 0:
		r.machine.Suspend(delay)
	default:
		r.driver.use(c)
		return true
	}
	return false
}

// use directs d.call to c.
func (d *Driver) use(c code) {
	d.code, d.call.Earlier = c.RunCode, c.instance
	if c.RunCode != nil {
		d.call.Index = c.Index
	}
}

// trial is the outcome of try for a query, which cannot store it in the run.
type trial struct {
	run, current uint64
	stays        bool
}

// codeForQuery opens the code on which the run's next turn would run.
func (r *run) codeForQuery(last *trial) (_ code, delay int64, _ error) {
	due := r.due()
	if due == nil && !r.undecided() {
		return r.open(r.listed())
	}
	next, delay, err := r.open(due)
	if delay > 0 || err != nil {
		return next, delay, err
	}
	if last.run != r.machine.Run.ID || last.current != r.function.Code {
		stays := r.tryOn(next) != nil || rules.RefuseLossyRepairs.In(r.driver.Scope.Plan.Job) && r.lostOn(next) != ""
		*last = trial{r.machine.Run.ID, r.function.Code, stays}
	}
	if last.stays {
		return r.open(r.listed())
	}
	return next, 0, nil
}
