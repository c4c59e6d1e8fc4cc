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
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/stepresult"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// repair carries out a workflow.Repair, and responds with the plan.
func (r *run) repair(m *functions.Message, request []byte) error {
	d, machine := r.driver, &r.machine
	how := workflow.Repair{Edition: r.function.Edition}
	if err := json.Unmarshal(request, &how); err != nil {
		return r.acknowledge(m, err)
	}
	plan := how.Plan(&machine.Run, m.Key, r.Get, machine.Now, machine.Config.Retention)
	r.dryRun = r.dryRun && how.DryRun
	if plan.Refusal == "" && !how.Allow && !how.Purge && !how.Move {
		if plan.Refusal = r.refuseReset(how.ToStep); plan.Refusal == "" {
			if err := r.checkValues(&how, plan); err != nil {
				plan.Refusal = err.Error()
			}
		}
	}
	switch {
	case plan.Refusal != "":
	case how.Move:
		r.move(&how, plan)
	case how.DryRun:
	case how.Allow:
		r.log(abi.LogInfo, "steps allowed", machine.Run.Cause)
		machine.Allow(&how)
	default:
		if how.Force && how.Purge {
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
	caller, repeat := held.Caller(m), functions.Ext(m.Ext, tags.Repeat)
	isFormer := func(former []byte) bool { return stepresult.SameAddress(former, caller) }
	switch {
	case caller == nil || repeat == nil:
		return false, nil
	case len(repeat) > 0:
		return true, r.machine.RejoinChanged(caller, isFormer)
	}
	return true, r.machine.Rejoin(m.Value, caller, isFormer)
}

// identify adds to the link of a step what makes its repetition after a reset or a restore harmless.
func (r *run) identify(link []byte, c *abi.Record) []byte {
	head := &r.machine.Run
	if c.Kind == abi.RecordRequest {
		link = functions.AppendExt(slices.Clip(link), functions.TagIdempotency, []byte(head.RequestKey(c)))
	} else if r.driver.Scope.Secret != nil && c.Kind != abi.RecordEmit && (head.Positional || !r.startsRun(c)) {
		link = identity.ID{}.With("step", []byte(head.RequestKey(c))).Append(slices.Clip(link))
	}
	if head.Rejoins(c.Step) {
		var changed []byte
		if head.Replaces(c.Step) {
			changed = []byte{1}
		}
		link = functions.AppendExt(slices.Clip(link), tags.Repeat, changed)
	} else if r.startsRun(c) {
		link = functions.AppendExt(slices.Clip(link), tags.Seed, r.machine.SeedOf(c))
	}
	return link
}

// startsRun reports whether a command calls or sends to a workflow without naming a handler.
func (r *run) startsRun(c *abi.Record) bool {
	if c.Kind != abi.RecordCall && c.Kind != abi.RecordSend {
		return false
	}
	p := r.driver.Scope.Plan
	id, known := p.IDs[string(c.Name)]
	return known && p.Functions[id].Workflow != nil
}
