package workflows

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore"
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

// inheritQuiet gives the cause of a run's effects tags.Quiet if all its inputs in a batch have that. Any
// of them may cause the output, and so may those that arrive before a suspended run continues.
func (r *run) inheritQuiet(b *batch.Batch, g *batch.Group) error {
	var repeated, isNew bool
	for at := g.First; at >= 0; at = b.Next[at] {
		if ext := b.Messages[at].Ext; identity.IsQuiet(ext) {
			repeated = true
		} else if !onlyReads(string(abi.PseudoHeader(ext, abi.HeaderHandler))) {
			isNew = true
		}
	}
	if quiet := repeated && !isNew; quiet != identity.IsQuiet(r.message.Ext) {
		r.message.Ext = identity.Without(r.message.Ext, tags.Quiet)
		if quiet {
			r.message.Ext = functions.AppendExt(r.message.Ext, tags.Quiet, nil)
		}
	}
	if head := &r.machine.Run; isNew && r.driver.Scope.Restored && head.Status == workflow.Running && (head.Suspended() || head.Attempts > 0) {
		return r.publishOnWaking()
	}
	return nil
}

// publishOnWaking removes tags.Quiet from the timer that ends the run's suspension.
func (r *run) publishOnWaking() error {
	d := r.driver
	entries := []statestore.Entry{d.Timers.Cancel(r.group, r.message.Target, r.message.Key, timerToken(0))}
	if err := d.State.Read(d.Scope.Now, entries); err != nil || !entries[0].Present {
		return err
	}
	var timer timers.Delayed
	if e := entries[0]; timer.Parse(e.Key, e.Value) == nil && identity.IsQuiet(timer.Message.Ext) { // its firing reports damage
		timer.Message.Ext = identity.Without(timer.Message.Ext, tags.Quiet)
		e.Value = timer.AppendValue(nil)
		d.effects.Writes = append(d.effects.Writes, e)
	}
	return nil
}

func onlyReads(handler string) bool {
	prefix, _ := functions.SplitWorkflowHandler(handler)
	return handler == functions.WorkflowResult || handler == functions.WorkflowStatus || prefix == functions.WorkflowQuery
}
