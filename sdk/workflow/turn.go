package workflow

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// Drive runs turns until the run waits, pauses or finishes. A host that batches runs calls Ready,
// Activate, and Accept or Fail itself.
func (m *Machine) Drive(guest Guest) {
	for m.Ready() {
		if reply, err := guest(m.Activate(nil, replayEvents)); err != nil {
			m.Fail(err.Error())
		} else {
			m.Accept(reply)
		}
	}
}

// Ready selects the next event, and reports whether there is one for the guest.
func (m *Machine) Ready() bool {
	r := &m.Run
	if r.Status != Running || r.asleep {
		return false
	}
	i, step, waits := m.deliverableInOrder()
	if waits {
		return false
	}
	if i < 0 && !r.lineage.cut {
		m.refuseUnhandledUpdates()
		return false
	}
	if !r.HasCode() && len(m.Config.Versions) > 0 {
		m.takeCurrentCode()
	}
	if !slices.Contains(m.Config.Versions, r.Version) && !m.staysBehind() {
		m.pause(fmt.Sprintf("the deployed code does not have version %d of this workflow; deploy code that has it, and resume the run", r.Version))
		return false
	}
	if r.lineage.cut { // the replay completes that turn
		m.event = abi.Record{}
		return true
	}
	e, err := ParseEntry(m.read(&r.Inbox[i]))
	if err != nil {
		m.pause(fmt.Sprintf("inbox entry %d: %v", r.Inbox[i].Number, err))
		return false
	}
	m.event, m.queued, m.received = e.Event, r.Inbox[i].Number, e.Event.Time
	if m.event.Step = step; m.Past != nil {
		m.event.Time = m.Past.Time(&m.event)
	} else {
		m.event.Time = max(r.Updated, m.Now)
	}
	if r.Ordered && m.event.Kind == abi.RecordStart {
		m.event.Flags |= abi.FlagOrdered
	} else if r.Ordered {
		m.event.Key = binary.LittleEndian.AppendUint64(m.arrival[:0], uint64(r.Inbox[i].arrival))
	}
	return true
}

// Activate appends the next activation, with 1 to n events. Ready must have returned true.
func (m *Machine) Activate(b []byte, n int) []byte {
	m.Host.Random(m.random[:8])
	token := binary.LittleEndian.Uint64(m.random[:])>>11 | 1
	if host, ok := m.Host.(ReadChecker); ok && m.cursor.reports == nil {
		m.cursor.reports = host.ChecksReads
	}
	b, live, err := m.cursor.activate(b, &m.Run, token, max(n, 1), func(n uint32) (Entry, error) {
		e, err := ParseEntry(m.Host.Get(ID{Journal, n}))
		if m.trial.omits(e.Event.Step) {
			e = blank(e)
		}
		return e, err
	})
	if err != nil {
		m.pause(err.Error())
	}
	m.live = live && !m.Run.lineage.cut
	if m.live {
		event := m.event
		if m.trial.begun {
			event.Flags |= abi.FlagReplayed
		}
		b = m.cursor.appendEvent(b, event)
	}
	return b
}

// Sent returns the number of replayed and of new events in the activation in progress.
func (m *Machine) Sent() (replayed, fresh int) {
	if m.live && !m.trial.begun {
		fresh = 1
	}
	return len(m.cursor.sent), fresh
}

// ReplaysFor returns the step whose result is the next event, if a replay must start before that event.
// Otherwise it returns nil. Ready must have returned true.
func (m *Machine) ReplaysFor() *Pending {
	if i, open := m.Run.find(m.event.Step); open && m.cursor.token == 0 && !m.trial.begun {
		return &m.Run.Open[i]
	}
	return nil
}

// ReadsPart reports whether the next event is a part of a stream. Ready must have returned true.
func (m *Machine) ReadsPart() bool {
	i, open := m.Run.find(m.event.Step)
	return open && streamOf(m.Run.Open[i].Kind, m.Run.Open[i].Name) != 0
}

// Misses returns how often the guest has lost the run during the current turn.
func (m *Machine) Misses() int { return m.misses }

// Accept handles the guest's reply to the last activation. It does not keep reply.
func (m *Machine) Accept(reply []byte) {
	if m.Run.Status != Running {
		return
	}
	rest, err := m.cursor.verify(reply, m.Config.Services)
	m.cursor.reads = nil
	if err == nil && m.Run.lineage.cut && m.cursor.position == m.Run.Entries {
		err = m.completeCut(m.cursor.afterCut)
	} else if err == nil && m.live {
		if rest, err = m.cursor.turn(bytes.Clone(rest)); err == nil && len(rest) > 0 {
			err = errReply
		}
		if err == nil {
			err = m.checkSecrets()
		}
		if err == nil {
			err = m.checkReads()
		}
		if err == nil && (m.Run.Edition.KeepsSeenSignals() || m.reclaim()) {
			err = m.commit(m.cursor.commands)
		}
	}
	switch {
	case err == nil:
	case errors.Is(err, errMiss) && m.misses < maxMisses:
		m.misses++
		m.Forget()
	case m.trial.claims != nil:
		m.rejectTrial()
	default:
		m.pause(err.Error())
		m.Run.keeping.reason = reasonOf(err)
	}
}

// Fail handles an error or a trap in the last activation. It schedules a retry or pauses the run.
func (m *Machine) Fail(cause string) {
	r, c := &m.Run, &m.Config
	if r.Status != Running {
		return
	}
	if m.trial.claims != nil {
		m.rejectTrial()
		return
	}
	if r.Attempts++; int(r.Attempts) >= cmp.Or(c.Attempts, defaultAttempts) {
		m.pause(fmt.Sprintf("failed %d time(s) after step %d: %s", r.Attempts, r.Steps, cause))
		return
	}
	m.Forget()
	r.Cause = prefix(cause, maxCauseBytes)
	m.Suspend(min(cmp.Or(c.Backoff, defaultBackoff)<<min(r.Attempts-1, 20), cmp.Or(c.MaxBackoff, abi.MaxDelay)))
}

// Suspend postpones all turns by a delay in milliseconds. A delay of 0 lets other work go first.
func (m *Machine) Suspend(delay int64) {
	m.touch()
	m.Run.asleep = true
	m.Host.SetTimer(m.Run.ID, 0, m.Now+delay)
}

// Forget makes the next turn replay the journal.
func (m *Machine) Forget() {
	m.Run.token, m.Run.edits, m.cursor = 0, nil, cursor{sent: m.cursor.sent[:0], commands: m.cursor.commands, reports: m.cursor.reports}
}

func (m *Machine) pause(cause string) {
	m.touch()
	m.Forget()
	m.trial = trial{}
	m.Run.Status, m.Run.Cause, m.Run.keeping.reason, m.misses = Paused, prefix(cause, maxCauseBytes), pausedByBug, 0
}
