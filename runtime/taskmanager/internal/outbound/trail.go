package outbound

import (
	"encoding/binary"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stored/report"
)

// A call that pauses its key also pauses the keys on its identity.Trail, such as an order that has asked
// a gateway to pay. It sends each of them a notice when the pause begins, and another when it ends.
//
// Every attempt holds its calls again, and so repeats the first notice. The state therefore has only a
// mark for a paused key, which pauses it until that notice arrives.

const (
	// restartCause is the cause of such a pause. It ends after restartMillis, because an erasure
	// removes a call without a notice.
	restartCause  = "-"
	restartMillis = 60_000
	// transitMillis is the distance below which a replay promises no order across keys.
	transitMillis = 500
)

// IsTrailNotice reports whether a held.IsReport is such a notice.
func IsTrailNotice(m *functions.Message) bool { return len(functions.Ext(m.Ext, tags.Pause)) > 24 }

func (h *Holds) notifyTrail(t *ticket, begins bool) {
	for function, key := range t.trail.All() {
		if string(key) == t.callerKey || int(function) >= len(h.Scope.Plan.Functions) {
			continue
		}
		var attempt uint64
		if begins {
			attempt = h.calls.Attempt.Attempt + 1
		}
		notice := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, attempt), uint64(t.first.Place))
		notice = binary.LittleEndian.AppendUint64(notice, uint64(h.calls.places.endings[^t.caller].Place))
		h.calls.Route(&functions.Message{
			Target: function, Key: key, Sender: functions.NoSender, Kind: functions.KindRead, Time: t.eventTime,
			Ext: functions.AppendExt(h.NoticeExt(), tags.Pause, append(notice, t.key...)),
		})
		h.Scope.Changed()
	}
}

// TakeNotice begins or ends the pause of a key for another key's call.
func (h *Holds) TakeNotice(m *functions.Message) error {
	if err := h.loadMark(m.Target, m.Key); err != nil {
		return err
	}
	paused, key, notice := h.calls.Timers.Paused(), string(m.Key), functions.Ext(m.Ext, tags.Pause)
	switch attempt, call := binary.LittleEndian.Uint64(notice), string(notice[24:]); attempt {
	case 0:
		paused.End(key, restartCause, h.Scope.Now)
		h.endPause(m.Target, key, call)
	case h.calls.Attempt.Attempt + 1:
		if place := int64(binary.LittleEndian.Uint64(notice[8:])); place > inputlog.Passed && h.fired[key] >= place {
			h.ReportOvertaking(m, h.fired[key])
		}
		if last := int64(binary.LittleEndian.Uint64(notice[16:])); last > h.lastResult[key] {
			h.lastResult[key] = last
		}
		paused.Begin(key, call, true)
		paused.End(key, restartCause, h.Scope.Now)
	default:
		h.awaitNotice(key)
	}
	h.Scope.Worked = true
	h.Scope.Changed()
	return h.WriteMark(m.Target, m.Key, slices.ContainsFunc(paused.Causes(key), func(cause string) bool {
		_, caller, _, isCall := delayed.SplitKey([]byte(cause)) // no notice ends the pause for a child or an own call
		return cause == restartCause || isCall && string(caller) != key
	}))
}

// NoteFired remembers the place of a timer that the replay fires, until the round ends. A notice for a
// result in the same round can arrive after it.
func (h *Holds) NoteFired(key []byte, place int64) {
	if h.fired == nil {
		h.fired = map[string]int64{}
	}
	h.fired[string(key)] = place
}

// ResultFollows reports whether a key waits for another that first had a result after a place.
// That includes one shortly before it, because the log lacks the time at which its messages arrived.
func (h *Holds) ResultFollows(key []byte, place int64) bool {
	return h.lastResult[string(key)]+transitMillis >= place
}

// loadMark pauses a key that a notice has paused in an earlier attempt.
func (h *Holds) loadMark(function uint16, key []byte) error {
	if h.Scope.Steady >= restartMillis || h.calls.Timers.Paused().Affects(key) {
		return nil
	}
	marked, err := h.ReadMark(function, key)
	if marked {
		h.awaitNotice(string(key))
	}
	return err
}

func (h *Holds) awaitNotice(key string) {
	h.calls.Timers.Paused().Begin(key, restartCause, true)
	h.restarted = append(h.restarted, key)
}

func (h *Holds) expirePauses() {
	paused := h.calls.Timers.Paused()
	for h.Scope.Steady >= restartMillis && len(h.restarted) > 0 {
		paused.End(shift(&h.restarted), restartCause, h.Scope.Now)
	}
	paused.Expire(h.Scope.Now)
}

// endPause ends the pause of a key for a call. If the key waits for another call too, the operator
// has chosen the order of their results, so the report names the key.
func (h *Holds) endPause(function uint16, key, call string) {
	paused := h.calls.Timers.Paused()
	if paused.End(key, call, h.Scope.Now) && paused.AwaitsCall(key) && h.compared() {
		id := binary.LittleEndian.AppendUint64(nil, functions.Hash([]byte(call)))
		h.Scope.Report.Add(function, []byte(key), id, report.Entry{Kind: report.Overtook, Time: h.Scope.Now})
		h.Scope.Changed()
	}
}

// compared reports whether the restore has an original order to compare with, which a backup lacks.
func (h *Holds) compared() bool { return h.Scope.Report.HoldsCalls && h.Scope.Report.OriginalGone == 0 }

// noteLate marks the result of a call that has paused its key; see executor.Executor.reportOvertaking.
func (h *Holds) noteLate(t *ticket, c *call) {
	if t.pauses && h.compared() {
		c.link = t.trail.Through(nil, t.function, c.timer.Message.Key).AsLate().Replace(c.link)
	}
}
