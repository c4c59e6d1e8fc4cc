package workflow

import (
	"cmp"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// commit journals a turn and applies its commands. After an error, nothing has changed.
func (m *Machine) commit(commands []abi.Record) error {
	e, err := m.check(commands)
	if err != nil {
		return err
	}
	value := e.Encode()
	if err := m.checkRoom(commands, len(value)); err != nil {
		return err
	}
	m.touch()
	r := &m.Run
	m.Host.Put(ID{Journal, r.Entries}, value, 0)
	r.Entries, r.Bytes, r.Attempts, r.Cause = r.Entries+1, r.Bytes+int64(len(value)), 0, ""
	r.token, r.Settings = m.cursor.token, append(r.Settings, m.cursor.settings...)
	m.cursor.position, m.cursor.settings, m.misses = r.Entries, nil, 0
	m.consume(slices.ContainsFunc(commands, func(c abi.Record) bool { return isStep(c.Kind) }))
	m.putBack(commands)
	for i := range commands {
		m.apply(&commands[i], e.Commands[i].Child)
	}
	m.offerCancel()
	return nil
}

// putBack returns the signals that the code has dropped unread to the front of the inbox, in order.
func (m *Machine) putBack(commands []abi.Record) {
	r, names := &m.Run, map[uint32][]byte{}
	for i := range commands {
		if c := &commands[i]; c.Kind == abi.RecordDrop && len(c.Name) > 0 {
			names[c.Step] = c.Name
		}
	}
	for n := r.Entries - 1; n > 0 && len(names) > 0; n-- {
		if e, err := ParseEntry(m.Host.Get(ID{Journal, n})); err == nil && names[e.Event.Step] != nil {
			last, step := len(r.Inbox), e.Event.Step
			e.Event.Step = 0
			m.enqueue(names[step], e.Event)
			r.Inbox = slices.Insert(r.Inbox[:last], 0, r.Inbox[last])
			delete(names, step)
		}
	}
}

// consume removes the turn's event from the inbox, and closes its step. reacted is true if the turn
// makes a step.
func (m *Machine) consume(reacted bool) {
	r := &m.Run
	number := r.Inbox[m.queued].Number
	m.discard(func(q Queued) bool { return q.Number == number })
	r.cancelling = r.cancelling || m.event.Kind == abi.RecordCancel
	i, open := r.find(m.event.Step)
	m.sparing = open && r.Open[i].spared
	if reacted && r.cancelDue() && !m.sparing {
		r.postponed++
	}
	if open {
		status, forwarded := outcome(&m.event), r.Open[i].forwarded
		r.Open = slices.Delete(r.Open, i, i+1)
		if reacted && status == Cancelled || forwarded && status != Completed {
			m.deliverCancel(true)
		}
	}
}

func (m *Machine) apply(c *abi.Record, child bool) {
	r := &m.Run
	switch c.Kind {
	case abi.RecordDrop:
		if i, open := r.find(c.Step); open {
			m.stopTimer(&r.Open[i])
			m.discard(func(q Queued) bool { return q.step == c.Step })
			r.Open = slices.Delete(r.Open, i, i+1)
		}
	case abi.RecordShield:
		r.shielded = c.Status != 0
	case abi.RecordNotice:
		m.sparing = true
		m.offerCancel()
	case abi.RecordReturn:
		m.finish(abi.Record{Kind: abi.RecordResult, Status: 200, Value: c.Value, Ext: c.Ext})
	case abi.RecordFail:
		result := cancellation(0, string(prefix(c.Aux, maxCauseBytes)))
		if c.Flags&abi.FlagCancelled == 0 || !r.Cancelled { // a child's cancellation fails its parent
			if result.Flags, result.Status = abi.FlagFailed, c.Status; c.Status < 400 || c.Status > 599 {
				result.Status = 500
			}
		}
		m.finish(result)
	case abi.RecordContinue:
		m.continueAsNew(c)
	default:
		m.open(c, child)
	}
}

// open starts a step.
func (m *Machine) open(c *abi.Record, child bool) {
	r := &m.Run
	p := Pending{Step: c.Step, Kind: c.Kind, Child: child, Name: c.Name, Key: c.Key, Since: r.Updated, entry: r.Entries - 1, spared: m.sparing}
	if !child {
		p.Key = prefix(p.Key, keyPreviewBytes)
	}
	if c.Kind == abi.RecordSleep {
		p.Due = r.Updated + max(c.Time, 0)
		m.Host.SetTimer(r.ID, c.Step, p.Due)
	} else if c.Kind != abi.RecordWait {
		m.Host.Apply(r.ID, c)
	}
	if r.Steps = c.Step; hasResult(c.Kind) {
		r.Open = append(r.Open, p)
	}
}

func (m *Machine) stopTimer(p *Pending) {
	if p.Kind == abi.RecordSleep && !p.resolved {
		m.Host.CancelTimer(p.Step)
	}
}

// closeSteps abandons all steps. Calls and children keep running.
func (m *Machine) closeSteps() {
	r := &m.Run
	for i := range r.Open {
		m.stopTimer(&r.Open[i])
	}
	m.discard(func(q Queued) bool { return q.Signal == nil })
	m.Forget()
	r.Open, r.cancelling, r.shielded = nil, false, false
}

// finish stores the result and gives all of the run's values one expiry time, so that a finished
// run needs no timer.
func (m *Machine) finish(result abi.Record) {
	m.touch()
	m.closeSteps()
	r := &m.Run
	r.Status, r.Result, r.Expires = outcome(&result), result, r.Updated+cmp.Or(m.Config.Retention, DefaultRetention)
	for n := range r.Entries {
		m.Host.Put(ID{Journal, n}, m.Host.Get(ID{Journal, n}), r.Expires)
	}
	for i := range r.Inbox {
		r.Inbox[i].unsaved = m.read(&r.Inbox[i])
	}
	for _, caller := range r.callers {
		m.Host.Notify(caller, &r.Result)
	}
	r.callers = nil
}

// continueAsNew starts the next generation with the signals, callers and request headers of this
// one, and with its cancellation.
func (m *Machine) continueAsNew(c *abi.Record) {
	r := &m.Run
	m.closeSteps()
	var ext []byte
	if first, err := ParseEntry(m.Host.Get(ID{Journal, 0})); err == nil {
		ext = filterExt(ext, first.Event.Ext, abi.TagHeader, abi.TagCoordinates)
	}
	for n := range r.Entries {
		m.Host.Put(ID{Journal, n}, nil, 0)
	}
	r.Generation, r.Entries, r.Steps, r.Bytes, r.Settings = r.Generation+1, 0, 0, 0, nil
	m.begin(c.Value, filterExt(ext, c.Ext, abi.TagType))
	if r.Cancelled {
		m.enqueue(nil, abi.Record{Kind: abi.RecordCancel})
	}
	m.Suspend(0) // a workflow that always continues must not block its task
}

func filterExt(to, ext []byte, tags ...uint8) []byte {
	for tag, value, rest, ok := abi.NextExt(ext); ok; tag, value, rest, ok = abi.NextExt(rest) {
		if slices.Contains(tags, tag) {
			to = abi.AppendExt(to, tag, value)
		}
	}
	return to
}
