package outbound

import (
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/stepresult"
	"github.com/weir-run/weir/runtime/internal/stored/report"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// A held call pauses the timers of its key until its result is queued; see timers.Pauses. In a replay,
// the pause begins at the place of the first result, so a timer that beat that result beats it again.
//
// A run's parents can be in other tasks, so the run tells them in notices; see workflows.run.sharePause.

// NoticeStep is the step number of such a notice. No run has this many steps, so a release that lacks
// notices ignores them.
const NoticeStep = 1<<31 + 2

// NoticeExt returns the extensions that a notice needs besides its step. The end of a replay or of a
// catch-up waits for it, and it does not make the run's other inputs publish their output again.
func (h *Holds) NoticeExt() []byte {
	ext := functions.AppendExt(nil, tags.Quiet, nil)
	if h.Scope.HeldAt != 0 {
		return loading.Mark(ext, loading.ReplayMark)
	}
	return h.Scope.CatchUp.Mark(ext)
}

// pause stops the timers of a call's key, unless the replay has yet to reach the call's place.
func (h *Holds) pause(t *ticket) {
	early := h.calls.places.early(t) && !t.first.WasHeld
	if early && t.held && t.first.Place == math.MaxInt64 {
		h.unanswered[t.callerKey] = append(h.unanswered[t.callerKey], t)
	}
	if t.pauses || early {
		return
	}
	t.pauses = true
	h.pausing++
	h.calls.Timers.Paused().Begin(t.callerKey, t.key, t.first.Place != 0 || t.first.WasHeld)
	h.notifyTrail(t, true)
	h.wakeRun(t)
}

// PauseUnanswered pauses a key for its held calls that have never had a result. Call it if the key had no
// pending call at this place of the log: an earlier restore had removed those, so no timer has beaten them.
func (h *Holds) PauseUnanswered(key []byte) {
	for _, t := range h.unanswered[string(key)] {
		if h.tickets[t.key] == t {
			t.first.Place = 0
			h.pause(t)
		}
	}
	delete(h.unanswered, string(key))
}

// pauseRepeat pauses for the repetition of a call that had succeeded, if no replay waits for its result.
// It is held if it keeps failing, and must not have lost to a deadline by then. If the restore point holds
// it, its result can follow the place of a deadline that was waiting for it.
func (h *Holds) pauseRepeat(t *ticket) {
	if t != nil && t.recognized && !t.accepted && (h.calls.places.endings == nil || t.stalled() || t.first.WasHeld) {
		h.pause(t)
	}
}

func (h *Holds) resume(t *ticket) {
	if t.pauses {
		t.pauses = false
		h.pausing--
		h.endPause(t.function, t.callerKey, t.key)
		h.notifyTrail(t, false)
	}
}

// InJob reports whether a call of any task pauses timers. For other tasks it goes by the last commit, and
// assumes so before the first.
func (h *Holds) InJob() bool {
	return h.counted() && (h.pausing > 0 || h.Scope.Tasks > 1 && !h.noneInJob)
}

func (h *Holds) counted() bool { return h.Scope.Report.HoldsCalls && !h.Scope.Times.Empty() }

// Seal appends the task's part of loading.HeldCalls.
func (h *Holds) Seal(loads checkpoint.Loads) checkpoint.Loads {
	if !h.counted() {
		return loads
	}
	return append(loads, checkpoint.Load{Ingress: loading.HeldCalls, Stage: checkpoint.LoadDone, Remaining: min(h.pausing, 1)})
}

// Commit adopts the loads of a committed checkpoint.
func (h *Holds) Commit(committed checkpoint.Loads) {
	load := committed.Of(loading.HeldCalls)
	h.noneInJob = load.Ingress != "" && load.Remaining == 0
}

// wakeRun lets the run of a call, if it has one, update its parents.
func (h *Holds) wakeRun(t *ticket) {
	if t.step.Number != 0 {
		h.calls.Queue.Append(&functions.Message{
			Target: t.function, Key: []byte(t.owner.key), Sender: functions.NoSender, Kind: functions.KindSend, Time: t.eventTime,
			Ext: stepresult.AppendStep(h.NoticeExt(), t.step.Run, NoticeStep, 0, 0),
		})
		h.Scope.Changed()
	}
}

// pauseAll pauses for the calls that the replay has stopped waiting for.
func (d *Dispatcher) pauseAll() {
	for _, t := range slices.SortedFunc(maps.Values(d.Holds.tickets), byKey) {
		d.Holds.pause(t)
	}
	for _, t := range slices.SortedFunc(maps.Values(d.tickets), byKey) {
		d.Holds.pauseRepeat(t)
	}
}

// RunWaits reports whether a request of a workflow's key pauses it, and whether another is being sent.
// The latter omits calls to other jobs, which can take days.
func (h *Holds) RunWaits(function uint16, key []byte) (paused, calling bool) {
	for _, t := range h.calls.steps[address{function, string(key)}] {
		paused, calling = paused || t.pauses, calling || !t.held && t.release == nil
	}
	return paused, calling
}

// LoadPause returns what is stored about the pause of a workflow's key, and pauses the key if a child
// or another key's call has paused it. After a restart, only the state knows that.
func (h *Holds) LoadPause(function uint16, key []byte) (p sentcall.Pause, found bool, err error) {
	if err := h.loadMark(function, key); err != nil {
		return p, false, err
	}
	p, found, err = h.ReadPause(function, key)
	if len(p.Children) > 0 {
		h.calls.Timers.Paused().Begin(string(key), childrenOf(function), true)
	}
	return p, found, err
}

// StorePause replaces what LoadPause returns. With nil, it deletes that.
func (h *Holds) StorePause(function uint16, key []byte, p *sentcall.Pause) error {
	if paused := h.calls.Timers.Paused(); p != nil && len(p.Children) > 0 {
		paused.Begin(string(key), childrenOf(function), true)
	} else {
		paused.End(string(key), childrenOf(function), h.Scope.Now)
	}
	return h.WritePause(function, key, p)
}

// childrenOf names the cause of a pause. The name of a call is longer.
func childrenOf(function uint16) string { return strconv.FormatUint(uint64(function), 36) }

// ReportOvertaking adds a message to the report, because it runs on the other side of a held call's
// result than it did at first, or than it would have without the restore.
func (h *Holds) ReportOvertaking(m *functions.Message, at int64) {
	id := identity.Of(m)
	h.Scope.Report.Add(m.Target, m.Key, id[:], report.Entry{Kind: report.Overtook, Time: at, Handler: string(abi.PseudoHeader(m.Ext, abi.HeaderHandler))})
	h.Scope.Changed()
}
