package workflows

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// childGraceMillis is how long earlier code stays listed after it has started a child. The parent may
// leave that code before the child's start is delivered and counted.
const childGraceMillis = 3_600_000

// applyRules applies to a head that was just read what deployments have decided about its code.
func (r *run) applyRules() {
	head, own := &r.machine.Run, r.listed()
	switch {
	case runcode.Due(own, head): // see catchUp
	case own != nil && own.Keeps:
		head.Keeps, head.Code = true, own.ID
	case own == nil && head.HasCode() && head.Code == r.function.Mark && r.machine.Config.Keeps:
		head.Keeps = true
	}
	runcode.PauseIfWithdrawn(own, head)
}

// unlisted reports whether the run keeps code that the job no longer lists.
func (r *run) unlisted() bool {
	head := &r.machine.Run
	return head.Keeps && head.HasCode() && head.Code != r.function.Mark && r.function.Workflow != nil && r.listed() == nil
}

// childCode returns the ID of the code on which a command starts a child, or 0 for the current code.
func (r *run) childCode(c *abi.Record) uint64 {
	if !r.machine.Run.Keeps || c.Kind != abi.RecordCall || !r.startsRun(c) {
		return 0
	}
	p := r.driver.Scope.Plan
	child, own := &p.Functions[p.IDs[string(c.Name)]], r.listed()
	if own == nil {
		return child.Mark
	}
	if entry := p.Code.Child(own, child.Name); entry != nil {
		return entry.ID
	}
	return 0
}

// bequeath adds tags.Code to the link of a command that starts a child.
func (r *run) bequeath(link []byte, c *abi.Record) []byte {
	id := r.childCode(c)
	if id == 0 {
		return link
	}
	if own := r.listed(); own != nil {
		r.driver.Scope.Code.Merge(runcode.Counts{own.ID: checkpoint.RunCount{Until: r.driver.Scope.Now + childGraceMillis}})
	}
	value := binary.LittleEndian.AppendUint64(make([]byte, 0, 9), id)
	if r.machine.Run.Accepted {
		value = append(value, 1)
	}
	return functions.AppendExt(slices.Clip(link), tags.Code, value)
}

// inherit puts a run that m has just started on the code that its parent names.
func (r *run) inherit(m *functions.Message) {
	value := functions.Ext(m.Ext, tags.Code)
	if len(value) < 8 || r.function.Workflow == nil {
		return
	}
	id, version := binary.LittleEndian.Uint64(value), slices.Max(r.function.Workflow.Versions)
	if id != r.function.Mark {
		if entry := r.driver.Scope.Plan.Code.ByID(id); entry != nil {
			version = cmp.Or(entry.Version, version)
		}
	}
	r.machine.Inherit(id, version, len(value) > 8)
}

// resume continues a paused run. If a bug has paused it on code that it keeps, it moves to the current
// code if it can, because that may have the fix.
func (r *run) resume() error {
	head := &r.machine.Run
	if head.PausedByBug() && runcode.Keeps(r.listed(), head) {
		if r.unmoved = r.checkMove(&workflow.Repair{Move: true}, &workflow.Plan{}); r.unmoved == nil {
			r.moveToCurrent()
		} else {
			r.log(abi.LogInfo, "run stays on its code", r.unmoved.Error())
		}
	}
	if own := r.listed(); head.Status == workflow.Paused && runcode.Keeps(own, head) && r.function.Workflow != nil {
		r.driver.guest.AwaitEarlier(r.function.Module, own.Digest) // so that the response says whether it pauses again
	}
	return r.machine.Resume()
}

// move carries out a workflow.Repair with Move, and adds the outcome to its plan.
func (r *run) move(how *workflow.Repair, plan *workflow.Plan) {
	if own := r.listed(); (own == nil || own.Current) && !r.unlisted() {
		plan.Notes = append(plan.Notes, "The run is already on the current code.")
	} else if err := r.checkMove(how, plan); err != nil {
		plan.Refusal = err.Error()
	} else if !how.DryRun {
		r.moveToCurrent()
		_ = r.machine.Resume() // fails only for a finished run, which stays so
	}
}

func (r *run) moveToCurrent() {
	r.log(abi.LogInfo, "run moved", "it continues on the current code")
	r.machine.MoveToCurrent()
}

// checkMove returns why the current code cannot take over a run. Unless the move is forced, that code
// must also read every field of the run's input that its own code reads, under the rules of any release.
func (r *run) checkMove(how *workflow.Repair, plan *workflow.Plan) error {
	head, f := &r.machine.Run, r.function
	if f.Workflow == nil {
		return errors.New("the current code does not have the workflow")
	}
	if err := r.try(); err != nil {
		return fmt.Errorf("the current code cannot replay the run: %w", err)
	}
	if start, ok := r.machine.StartEvent(); ok && !how.Force && f.Edition.KeepsCode() {
		err := r.driver.loses(start.Value, r.currentInput(head.Version, start), func() *decoder { return r.ownInput(r.listed(), start) })
		if err != nil {
			return fmt.Errorf("the current code would not read the run's whole input: %w; to move the run anyway, use weir workflows move --force", err)
		}
	}
	return r.checkValues(how, plan)
}
