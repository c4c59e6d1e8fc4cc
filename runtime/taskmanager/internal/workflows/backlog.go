package workflows

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/stepresult"
	"github.com/weir-run/weir/sdk/abi"
)

// backlogStep is the step of the message that lets a run read its next stored part.
const backlogStep = gateStep + 1

// beginBatch restores the position of a replay that yieldsToQueue has interrupted.
func (r *run) beginBatch() {
	id := r.hash + uint64(r.message.Target)
	r.machine.Seek(r.driver.bookmarks[id])
	delete(r.driver.bookmarks, id)
	r.activated, r.trapped = false, false
}

// yieldsToQueue reports whether a run that is ready has had its share of the batch. A stream can
// bring any amount of work, so each message pays for one part, or for one activation of a replay.
func (r *run) yieldsToQueue() bool {
	if !r.activated || !r.machine.ReadsPart() && !r.machine.ReplaysParts() {
		return false
	}
	if r.machine.Run.Entries >= r.caughtUp {
		return true
	}
	at := r.machine.Bookmark()
	if at == nil || r.trapped || len(r.resuming)+len(r.querying) > 0 {
		return false
	}
	r.driver.bookmarks[r.hash+uint64(r.message.Target)] = at
	return true
}

// readLater sends a run with stored parts to the end of the queue, so that each part waits for its turn
// like one that has just arrived. A timer would bypass the queue. Other inputs still advance the run.
func (r *run) readLater() {
	d, m, id := r.driver, &r.message, r.machine.Run.ID
	if d.backlogged[id] {
		return
	}
	d.backlogged[id] = true
	d.ext = abi.AppendHeader(stepresult.AppendStep(d.ext[:0], id, backlogStep, 0, 0), abi.HeaderPart, "stored")
	d.ext = d.Scope.CatchUp.Inherit(d.ext, m.Ext)
	d.Queue.Append(&functions.Message{
		Target: m.Target, Sender: m.Target, Kind: functions.KindSend, Time: m.Time, Key: m.Key, SenderKey: m.Key, Ext: functions.UserOf(m.Ext).Append(identity.Inherit(d.ext, m.Ext)),
	})
}
