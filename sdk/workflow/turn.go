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
	i, step := r.deliverable()
	if i < 0 {
		return false
	}
	if r.Entries == 0 && len(m.Config.Versions) > 0 {
		r.Version = slices.Max(m.Config.Versions)
	}
	if !slices.Contains(m.Config.Versions, r.Version) {
		m.pause(fmt.Sprintf("the deployed code does not have version %d of this workflow; deploy code that has it, and resume the run", r.Version))
		return false
	}
	e, err := ParseEntry(m.read(&r.Inbox[i]))
	if err != nil {
		m.pause(fmt.Sprintf("inbox entry %d: %v", r.Inbox[i].Number, err))
		return false
	}
	m.event, m.queued = e.Event, i
	m.event.Step, m.event.Time = step, max(r.Updated, m.Now)
	return true
}

// deliverable returns the position and the step of the oldest event that the run can handle, or -1.
func (r *Run) deliverable() (int, uint32) {
	var unwanted []byte
	for i := range r.Inbox {
		q := &r.Inbox[i]
		if r.withholds(q.step) {
			continue
		}
		if q.Signal == nil {
			return i, q.step
		}
		if bytes.Equal(q.Signal, unwanted) {
			continue
		}
		// Later turns go first, because an earlier wait may have lost a race that the SDK did not see.
		var wait *Pending
		for k := range r.Open {
			if p := &r.Open[k]; p.Kind == abi.RecordWait && !p.resolved && bytes.Equal(p.Name, q.Signal) && !r.cancels(p) && (wait == nil || p.entry > wait.entry) {
				wait = p
			}
		}
		if unwanted = q.Signal; wait != nil {
			return i, wait.Step
		}
	}
	return -1, 0
}

// Activate appends the next activation, with 1 to n events. Ready must have returned true.
func (m *Machine) Activate(b []byte, n int) []byte {
	m.Host.Random(m.random[:8])
	token := binary.LittleEndian.Uint64(m.random[:])>>11 | 1
	b, live, err := m.cursor.activate(b, &m.Run, token, max(n, 1), func(n uint32) (Entry, error) {
		return ParseEntry(m.Host.Get(ID{Journal, n}))
	})
	if err != nil {
		m.pause(err.Error())
	}
	if m.live = live; live {
		b = m.event.Append(b)
	}
	return b
}

// Sent returns the number of replayed and of new events in the activation in progress.
func (m *Machine) Sent() (replayed, fresh int) {
	if m.live {
		fresh = 1
	}
	return len(m.cursor.sent), fresh
}

// ReplaysFor returns the step whose result is the next event, if a replay must start before that event.
// Otherwise it returns nil. Ready must have returned true.
func (m *Machine) ReplaysFor() *Pending {
	if i, open := m.Run.find(m.event.Step); open && m.cursor.token == 0 {
		return &m.Run.Open[i]
	}
	return nil
}

// Misses returns how often the guest has lost the run during the current turn.
func (m *Machine) Misses() int { return m.misses }

// Accept handles the guest's reply to the last activation. It does not keep reply.
func (m *Machine) Accept(reply []byte) {
	if m.Run.Status != Running {
		return
	}
	rest, err := m.cursor.verify(reply)
	if err == nil && m.live {
		if rest, err = m.cursor.turn(bytes.Clone(rest)); err == nil && len(rest) > 0 {
			err = errReply
		}
		if err == nil {
			err = m.checkSecrets()
		}
		if err == nil {
			err = m.commit(m.cursor.commands)
		}
	}
	if errors.Is(err, errMiss) && m.misses < maxMisses {
		m.misses++
		m.Forget()
	} else if err != nil {
		m.pause(err.Error())
	}
}

// Fail handles an error or a trap in the last activation. It schedules a retry or pauses the run.
func (m *Machine) Fail(cause string) {
	r, c := &m.Run, &m.Config
	if r.Status != Running {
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
	m.Run.token, m.cursor = 0, cursor{sent: m.cursor.sent[:0], commands: m.cursor.commands}
}

func (m *Machine) pause(cause string) {
	m.touch()
	m.Forget()
	m.Run.Status, m.Run.Cause, m.misses = Paused, prefix(cause, maxCauseBytes), 0
}

// check validates the commands of a turn, and returns its journal entry. It changes nothing.
func (m *Machine) check(commands []abi.Record) (e Entry, err error) {
	e = Entry{Event: m.event, Commands: make([]Command, len(commands))}
	steps, limit := m.Run.Steps, cmp.Or(m.Config.MaxSteps, DefaultMaxSteps)
	for i := range commands {
		c, number := &commands[i], steps+1
		if e.Commands[i] = summarize(c); isStep(c.Kind) {
			steps++
		}
		switch {
		case c.Kind < abi.RecordCall || c.Kind > abi.RecordNotice, isEnd(c.Kind) && i != len(commands)-1,
			isStep(c.Kind) && c.Step != steps, c.Step > steps:
			err = errReply
		case isStep(c.Kind) && int(steps) > limit:
			err = fmt.Errorf("the run exceeds the limit of %d steps; raise workflows.maxSteps and resume it, and use continue-as-new in long runs", limit)
		case payload(c) > MaxPayload:
			err = ErrTooLarge
		case c.Time > abi.MaxDelay:
			err = fmt.Errorf("the delay of %d ms exceeds the limit of 10 years", c.Time)
		case (c.Kind == abi.RecordWait || c.Kind == abi.RecordDrop && len(c.Name) > 0) && !abi.ValidSignal(string(c.Name)):
			err = badSignal(string(c.Name))
		case isStep(c.Kind) && c.Kind != abi.RecordSleep && c.Kind != abi.RecordWait, c.Kind == abi.RecordReturn:
			e.Commands[i].Child, err = m.Host.Check(c)
		}
		if err != nil {
			return e, fmt.Errorf("step %d: %w", number, err)
		}
	}
	return e, nil
}

// checkRoom validates the state in which a turn with an entry of the given size would leave the run.
func (m *Machine) checkRoom(commands []abi.Record, size int) error {
	if size > maxEntryBytes {
		return fmt.Errorf("the workflow made %d steps at once, which need more than %d MiB; make fewer at a time", len(commands), maxEntryBytes>>20)
	}
	r, closed := &m.Run, map[uint32]bool{m.event.Step: true}
	waits, used := false, 0
	for i := len(commands) - 1; i >= 0; i-- {
		if c := &commands[i]; c.Kind == abi.RecordDrop {
			closed[c.Step] = true
		} else if hasResult(c.Kind) {
			waits, used = waits || !closed[c.Step], used+len(c.Name)+len(c.Key)
		}
	}
	for i := range r.Open {
		p := &r.Open[i]
		waits, used = waits || !closed[p.Step], used+len(p.Name)+len(p.Key)
	}
	for _, settings := range [...][]abi.Record{r.Settings, m.cursor.settings} {
		for i := range settings {
			used += 32 + payload(&settings[i])
		}
	}
	switch limit := cmp.Or(m.Config.MaxBytes, DefaultMaxBytes); {
	case used > maxOpenBytes:
		return fmt.Errorf("the names and keys of the run's unfinished steps, and its settings, exceed %d MiB; make fewer steps at a time", maxOpenBytes>>20)
	case len(commands) > 0 && isEnd(commands[len(commands)-1].Kind):
	case r.Bytes+int64(size) > limit:
		return fmt.Errorf("after step %d, the journal exceeds the limit of %d bytes; raise workflows.maxJournal and resume the run, and use continue-as-new in long runs", r.Steps, limit)
	case !waits:
		return fmt.Errorf("deadlock after step %d: the workflow is blocked, but waits for no call, sleep or signal", r.Steps)
	}
	return nil
}
