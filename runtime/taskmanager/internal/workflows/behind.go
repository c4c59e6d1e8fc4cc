package workflows

import (
	"strings"

	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// due returns the entry that the run must try before it keeps its code, or nil; see runcode.Due.
func (r *run) due() *checkpoint.RunCode {
	if own := r.listed(); runcode.Due(own, &r.machine.Run) {
		return r.driver.Scope.Plan.Code.ByID(own.Due)
	}
	return nil
}

// catchUp moves a run to the code that it is due to try, if that can replay it and read its values.
// Either way, the run then keeps its code. While that code is loading, the run takes no turn.
func (r *run) catchUp() {
	due := r.due()
	target, delay, err := r.open(due)
	if err != nil {
		r.machine.Pause(err.Error())
		r.reportPause()
	}
	if err != nil || delay > 0 {
		return
	}
	own, lost := r.listed(), ""
	if err = r.tryOn(target); err == nil {
		lost = r.lostOn(target)
	}
	r.machine.Run.Keeps = true
	switch {
	case err != nil:
		r.log(abi.LogInfo, "run stays on its code", "module "+due.Digest+" cannot replay it: "+err.Error())
		r.machine.Stay(own.ID, due.ID)
	case lost != "" && rules.RefuseLossyRepairs.In(r.driver.Scope.Plan.Job):
		r.machine.Stay(own.ID, due.ID)
		r.machine.Pause("runsBehind has not moved the run, because " + lost + "; weir workflows resume continues on the run's own code, " +
			"and weir workflows move switches to the current code")
		r.reportPause()
	default:
		if lost != "" {
			r.log(abi.LogWarn, "run loses values", lost)
		}
		r.log(abi.LogInfo, "run moved", "it continues on module "+due.Digest)
		r.machine.Stay(due.ID, 0)
		r.machine.Forget()
	}
	if runcode.PauseIfWithdrawn(r.listed(), &r.machine.Run) {
		r.reportPause()
	}
}

// lostOn describes what the code that the run is due to try would lose of its values, or returns "".
func (r *run) lostOn(target code) string {
	due := r.due()
	if due == nil || !abi.Edition(due.Edition).KeepsCode() {
		return ""
	}
	r.driver.guest.Mute(true) // the code may panic on a value
	defer r.driver.guest.Mute(false)
	problems := r.lostValues(target, &workflow.Repair{Move: true}, &workflow.Plan{}, r.machine.Run.Version, false)
	if len(problems) == 0 {
		return ""
	}
	return "module " + due.Digest + " would not read the run's values as before: " + strings.Join(problems, "; ")
}
