package workflows

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/sdk/abi"
)

// inheritEra gives the cause of a run's effects the identity.Era of its inputs in a batch. Any of them
// may cause a call, so they count as new input only if all are.
func (r *run) inheritEra(b *batch.Batch, g *batch.Group) error {
	var era identity.Era
	inputs := 0
	for at := g.First; at >= 0 && era != identity.Dropped; at = b.Next[at] {
		ext := b.Messages[at].Ext
		if onlyReads(string(abi.PseudoHeader(ext, abi.HeaderHandler))) || isNotice(&b.Messages[at]) {
			continue
		}
		if inputs == 0 || identity.Dropped.In(ext) {
			era = identity.Era(functions.Ext(ext, tags.Era))
		} else if !era.In(ext) {
			era = identity.EraOfWait(max(era.Waited(), identity.Waited(ext)))
		}
		inputs++
	}
	holds, head := &r.driver.Calls.Holds, &r.machine.Run
	var err error
	if inputs > 0 {
		era, err = holds.EraAfterBackup(r.message.Target, r.message.Key, head.Started, head.Entries == 0 && head.Generation == 0, era)
	}
	if err == nil {
		era, err = holds.EraOfRun(r.message.Target, r.message.Key, head.ID, era)
	}
	if !era.In(r.message.Ext) {
		r.message.Ext = era.Replace(r.message.Ext)
	}
	return err
}

func onlyReads(handler string) bool {
	prefix, _ := functions.SplitWorkflowHandler(handler)
	return handler == functions.WorkflowResult || handler == functions.WorkflowStatus || prefix == functions.WorkflowQuery
}
