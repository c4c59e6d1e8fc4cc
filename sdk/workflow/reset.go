package workflow

import (
	"encoding/binary"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// Reset carries out a reset. plan must be its plan for the current m.Run, without a refusal.
func (m *Machine) Reset(how *Repair, plan *Plan) {
	r, w, past := &m.Run, plan.rewind, &plan.rewind.past.Run
	r.lineage.retrace = newRetrace(plan)
	m.endDiscarded(plan)
	m.discard(func(Queued) bool { return true })
	m.cutJournal(w.kept)
	allNew, hadArrivals, checked := how.NewKeys.all(), r.Ordered, r.Edition.ChecksRepairs()
	r.lineage.extend(r.IDOf(past.Steps), r.Steps, plan, allNew)
	m.Host.Random(m.random[:])
	r.ID, r.Resets, r.Steps = binary.LittleEndian.Uint64(m.random[:]), r.Resets+1, past.Steps
	r.Status, r.Result, r.Expires, r.Attempts, r.Cause, r.asleep = Running, abi.Record{}, 0, 0, "", false
	r.Cancelled, r.interrupting, r.hasParent = w.cancelled, r.interrupting && w.cancelled, r.hasParent && len(r.callers) > 0
	r.cancelling, r.postponed, r.shielded = past.cancelling, past.postponed, past.shielded
	r.updates, r.stopped, r.inGrace, r.closing = past.updates, past.stopped, past.inGrace, past.closing
	if r.Entries == 0 {
		r.Settings, r.Ordered, r.Edition = nil, m.Config.Ordered, 0
	}
	m.MoveToCurrent()
	r.lineage.startCheck(checked || r.Entries == 0 && m.Config.Code != 0, allNew) // a restart gets the code's edition
	r.reopen(past.Open)
	for _, e := range w.events {
		if e.Kind == abi.RecordStart && allNew {
			e.Key = m.random[8:]
		}
		m.redeliver(e, hadArrivals)
	}
	m.rewindStreams(w)
	m.touch()
	m.restoreTimers(past)
	m.Forget()
}

// endDiscarded stops all timers, the discarded requests, and the children that will run again.
func (m *Machine) endDiscarded(plan *Plan) {
	r := &m.Run
	for i := range r.Open {
		m.stopTimer(&r.Open[i])
		if p := &r.Open[i]; p.Step >= plan.rewind.to && p.doubt != anyRequest { // the plan covers a generated key
			r.doubts.add(p.doubt)
		}
	}
	if r.asleep {
		m.Host.CancelTimer(0)
	}
	if r.inGrace {
		m.Host.CancelTimer(graceStep)
	}
	m.endStreams(func(s stream) bool { return s.step >= plan.rewind.to })
	for _, e := range plan.Effects {
		if e.Kind == "request" {
			m.abortRequest(e.Number)
		} else if i, open := r.find(e.Number); open && e.Repeat == RepeatAgain {
			m.cancelChild(&r.Open[i])
		}
	}
}

// cutJournal replaces the journal. It writes each entry, because those of a finished run expire.
func (m *Machine) cutJournal(kept []Entry) {
	r := &m.Run
	for n := uint32(len(kept)); n < r.Entries; n++ {
		m.Host.Put(ID{Journal, n}, nil, 0)
	}
	r.Entries, r.Bytes = uint32(len(kept)), 0
	for n, e := range kept {
		if n == len(kept)-1 {
			e.Commands = append(e.Commands, Command{Record: abi.Record{Kind: recordCut}})
		}
		value, size := e.store()
		m.Host.Put(ID{Journal, uint32(n)}, value, 0)
		r.Bytes += int64(size)
	}
}

// extend records a reset of a run that had the given number of steps. id is that of the last kept step.
func (l *lineage) extend(id uint64, steps uint32, plan *Plan, allNew bool) {
	last := plan.rewind.to - 1
	l.release(steps)
	l.clientKeys.extend(last, &plan.clientKeys)
	l.discarded = slices.DeleteFunc(l.discarded, func(d discardedStep) bool { return d.heir > last || d.heir == 0 && allNew })
	l.discarded = slices.Concat(slices.DeleteFunc(plan.heirs, func(d discardedStep) bool {
		return allNew && (d.ownKey == nil || !d.unsettled) // such a key is sent again, and may still be in use
	}), l.discarded)
	l.kept = append(slices.DeleteFunc(l.kept, func(o origin) bool { return o.step >= last }), origin{run: id, step: last})
	l.cut, l.sparing = last > 0, plan.rewind.past.sparing
}

// reopen replaces the open steps by earlier ones, without results.
func (r *Run) reopen(steps []Pending) {
	for i := range steps {
		p := &steps[i]
		if at, open := r.find(p.Step); open { // the journal has only the start of a child's key
			p.Key, p.forwarded = r.Open[at].Key, r.Open[at].forwarded
		}
		p.resolved, p.aborted = false, false
	}
	r.Open = steps
}

func (m *Machine) redeliver(e laterEvent, hasArrival bool) {
	r := &m.Run
	if e.Kind == abi.RecordStart {
		e.Flags &^= abi.FlagOrdered
		m.insert(0, nil, e.Record, 0)
		return
	}
	e.Key = nil
	if e.signal != nil {
		e.Step = 0
	} else if i, open := r.find(e.Step); open {
		p := &r.Open[i]
		p.resolved, p.aborted = true, outcome(&e.Record) == Cancelled || p.forwarded && outcome(&e.Record) == Failed
	}
	if hasArrival {
		m.enqueueAt(e.arrival, e.signal, e.Record)
	} else {
		m.enqueue(e.signal, e.Record)
	}
}

// restoreTimers makes the kept sleeps end at their original times.
func (m *Machine) restoreTimers(past *Run) {
	r := &m.Run
	for i := range r.Open {
		p := &r.Open[i]
		if p.Kind != abi.RecordSleep || p.resolved || p.endless {
			continue
		}
		if at := slices.IndexFunc(past.Inbox, func(q Queued) bool { return q.step == p.Step }); at >= 0 && p.Due == 0 { // a marker
			p.resolved = true
			m.enqueueAt(past.Inbox[at].arrival, nil, abi.Record{Kind: abi.RecordResult, Step: p.Step})
		} else {
			m.Host.SetTimer(r.IDOf(p.Step), p.Step, p.Due)
		}
	}
	m.endDueSleeps()
	if r.inGrace {
		m.Host.SetTimer(r.ID, graceStep, r.Updated+GracePeriod)
	}
}

// completeCut is commit for the commands that follow recordCut. They keep the time of their turn,
// because the code has computed them from it.
func (m *Machine) completeCut(commands []abi.Record) error {
	r, id := &m.Run, ID{Journal, m.Run.Entries - 1}
	if err := m.checkSecrets(); err != nil {
		return err
	}
	rest, err := m.check(commands)
	if err != nil {
		return err
	}
	e, err := ParseEntry(m.Host.Get(id))
	if err != nil {
		return err
	}
	_, before := e.store()
	e.Commands, e.Draws = append(e.Commands[:len(e.Commands)-1], rest.Commands...), rest.Draws
	value, size := e.store()
	if err := m.checkRoom(commands, size-before); err != nil {
		return err
	}
	m.Host.Put(id, value, 0)
	m.journaled(size - before)
	m.putBack(commands)
	m.sparing, r.lineage.cut = r.lineage.sparing, false
	for i := range commands {
		c := &commands[i]
		if c.Kind == abi.RecordSleep {
			r.Updated = e.Event.Time
		}
		m.apply(c, &rest.Commands[i])
		m.touch()
	}
	m.endDueSleeps()
	m.serveReads()
	m.offerCancel()
	return nil
}
