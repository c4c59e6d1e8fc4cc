package workflows

import (
	"encoding/binary"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/stepresult"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
	"github.com/weir-run/weir/runtime/taskmanager/internal/outbound"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// A run that waits for a held call, or for a child that does, pauses the timers of the runs that wait
// for it. It sends each of them a notice when that begins and ends. The notice has the step
// outbound.NoticeStep and one of these statuses. Its value is the u32 step that waits for the sender.
const (
	childPaused = 1 + iota
	childResumed
)

// runPause is the pause of a run during a batch.
type runPause struct {
	sentcall.Pause
	stored  bool // the run has been paused since the restore
	changed bool
}

func (r *run) loadPause() (err error) {
	p := &r.pause
	*p = runPause{}
	p.Pause, p.stored, err = r.driver.Calls.Holds.LoadPause(r.message.Target, r.message.Key)
	return err
}

func isNotice(m *functions.Message) bool {
	step, ok := held.StepIn(m.Ext)
	return ok && step.Number == outbound.NoticeStep
}

// IsInput reports whether m can change what a run does, other than as an operator's repair.
func IsInput(m *functions.Message) bool {
	if functions.Ext(m.Ext, tags.Repair) != nil {
		return false
	}
	step, ok := held.StepIn(m.Ext)
	return (!ok || step.Number != 0 && step.Number < gateStep) && !onlyReads(string(abi.PseudoHeader(m.Ext, abi.HeaderHandler)))
}

func (r *run) receiveNotice(m *functions.Message) {
	id, notice := stepresult.Parse(m, functions.Ext(m.Ext, tags.Step))
	if len(notice.Value) != 4 {
		return // the run's own call has woken it
	}
	p, step := &r.pause, binary.LittleEndian.Uint32(notice.Value)
	at, known := slices.BinarySearch(p.Children, step)
	switch {
	case id != r.machine.Run.IDOf(step):
	case notice.Status == childPaused && !known:
		p.Children, p.changed = slices.Insert(p.Children, at, step), true
	case notice.Status == childResumed && known:
		p.Children, p.changed = slices.Delete(p.Children, at, at+1), true
	}
}

// sharePause updates the run's parents and its stored pause. Call it after the turns of a batch, so that
// the run's result precedes the notice. Parents stay paused during the requests that a result causes.
func (r *run) sharePause() error {
	d, head, p := r.driver, &r.machine.Run, &r.pause
	if !p.stored && !p.changed && !d.Timers.Paused().Affects(r.message.Key) {
		return nil
	}
	children, told := len(p.Children), p.Parents
	p.Children = slices.DeleteFunc(p.Children, func(step uint32) bool {
		_, open := slices.BinarySearchFunc(head.Open, step, func(s workflow.Pending, step uint32) int { return int(s.Step) - int(step) })
		return !open
	})
	paused, calling := d.Calls.Holds.RunWaits(r.message.Target, r.message.Key)
	p.Parents = nil
	if paused || len(p.Children) > 0 || calling && len(told) > 0 {
		p.Parents = head.Callers()
	}
	notices := r.notifyParents(p.Parents, told, childPaused) + r.notifyParents(told, p.Parents, childResumed)
	switch {
	case head.Status == workflow.NotStarted || head.Status.Finished():
		return d.Calls.Holds.StorePause(r.message.Target, r.message.Key, nil)
	case p.stored && !p.changed && notices == 0 && children == len(p.Children):
		return nil
	}
	return d.Calls.Holds.StorePause(r.message.Target, r.message.Key, &p.Pause)
}

// notifyParents sends a notice to each return address that is not an exception, and returns their number.
func (r *run) notifyParents(callers, exceptions [][]byte, status uint16) (sent int) {
	skipped := map[string]bool{}
	for _, caller := range exceptions {
		skipped[string(caller)] = true
	}
	for _, caller := range callers {
		if skipped[string(caller)] {
			continue
		}
		if m, ok := stepresult.Notice(&r.message, caller, outbound.NoticeStep, status, r.driver.Calls.Holds.NoticeExt()); ok {
			r.driver.effects.Deliver(&m)
			sent++
		}
	}
	return sent
}
