package workflows

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/stepresult"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// repair resets or purges the run, and responds with the plan.
func (r *run) repair(m *functions.Message, request []byte) error {
	d, machine := r.driver, &r.machine
	var how workflow.Repair
	if err := json.Unmarshal(request, &how); err != nil {
		return r.acknowledge(m, err)
	}
	plan := how.Plan(&machine.Run, m.Key, r.Get, machine.Now, machine.Config.Retention)
	if plan.Refusal == "" {
		if how.Force {
			r.AbortRequest(0, 0)              // even a finished run can have some
			_ = machine.Kill("it was purged") // fails only if there is nothing to end
		}
		r.conclude()
		r.finished = false
		if how.Purge {
			machine.Purge()
			r.log(abi.LogInfo, "run purged", fmt.Sprintf("deleted %d step(s)", plan.Discarded))
		} else {
			machine.Reset(&how, plan)
			r.log(abi.LogInfo, "run reset", fmt.Sprintf("it continues at step %d", how.ToStep))
		}
	}
	plan.Effects = nil // they could exceed the size of a response
	body, err := json.Marshal(plan)
	if err != nil {
		return err
	}
	return d.reply(m, router.Answer{Status: http.StatusOK, Body: body})
}

// rejoin handles the start of a child that its parent had started before a reset.
func (r *run) rejoin(m *functions.Message) (joined bool, err error) {
	caller := held.Caller(m)
	if caller == nil || functions.Ext(m.Ext, tags.Repeat) == nil {
		return false, nil
	}
	return true, r.machine.Rejoin(m.Value, caller, func(former []byte) bool { return stepresult.SameAddress(former, caller) })
}

// identify adds to the link of a step what makes its repetition after a reset harmless.
func (r *run) identify(link []byte, c *abi.Record) []byte {
	head := &r.machine.Run
	if c.Kind == abi.RecordRequest {
		link = functions.AppendExt(slices.Clip(link), functions.TagIdempotency, []byte(head.RequestKey(c)))
	}
	if head.Rejoins(c.Step) {
		link = functions.AppendExt(slices.Clip(link), tags.Repeat, nil)
	}
	return link
}
