package workflows

import (
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// due returns the entry that the run must try before it keeps its code, or nil; see runcode.Due.
func (r *run) due() *checkpoint.RunCode {
	if own := r.listed(); runcode.Due(own, &r.machine.Run) {
		return r.driver.Scope.Plan.Code.ByID(own.Due)
	}
	return nil
}

// catchUp moves a run to the code that it is due to try, if that can replay it. Either way, the run
// then keeps its code. While that code is loading, nothing changes and the run takes no turn.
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
	if err := r.tryOn(target); err != nil {
		r.log(abi.LogInfo, "run stays on its code", "module "+due.Digest+" cannot replay it: "+err.Error())
		r.machine.Stay(r.listed().ID, due.ID)
	} else {
		r.log(abi.LogInfo, "run moved", "it continues on module "+due.Digest)
		r.machine.Stay(due.ID, 0)
		r.machine.Forget()
	}
	r.machine.Run.Keeps = true
	if runcode.PauseIfWithdrawn(r.listed(), &r.machine.Run) {
		r.reportPause()
	}
}
