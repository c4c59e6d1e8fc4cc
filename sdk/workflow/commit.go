package workflow

import (
	"cmp"
	"errors"
	"slices"
	"strconv"

	"github.com/weir-run/weir/sdk/abi"
)

// commit journals a turn and applies its commands. After an error, nothing has changed.
func (m *Machine) commit(commands []abi.Record) error {
	if m.Run.Entries == 0 {
		m.pinEdition()
	}
	e, err := m.check(commands)
	if err != nil {
		return err
	}
	value, size := e.store()
	err = m.checkRoom(commands, size)
	stranded := errors.Is(err, errDeadlock) && m.Run.Ordered && m.Run.Cancelled
	if err != nil && !stranded {
		return err
	}
	if m.noteTurn(); m.Past != nil {
		defer m.backdate()()
	}
	m.Host.Put(ID{Journal, m.Run.Entries}, value, 0)
	m.Run.Entries++
	m.journaled(size)
	m.consume(slices.ContainsFunc(commands, func(c abi.Record) bool { return isStep(c.Kind) }))
	m.putBack(commands)
	for i := range commands {
		m.apply(&commands[i], &e.Commands[i])
	}
	m.serveReads()
	m.offerCancel()
	if stranded {
		m.warn("workflow-cancellation", "the cancelled run was ended, because its code waited for something other than a step")
		m.finish(cancellation(0, cancelledText))
	}
	return nil
}

// journaled records a successful turn, which has added size bytes to the journal.
func (m *Machine) journaled(size int) {
	m.touch()
	r := &m.Run
	r.Bytes, r.Attempts, r.Cause = r.Bytes+int64(size), 0, ""
	r.token, r.edits, r.Settings = m.cursor.token, m.cursor.edits, append(r.Settings, m.cursor.settings...)
	m.cursor.position, m.cursor.settings, m.misses = r.Entries, nil, 0
}

// pinEdition reads the edition that the guest has recorded in the first turn.
func (m *Machine) pinEdition() {
	m.Run.Edition = 0
	for i := range m.cursor.settings {
		if s := &m.cursor.settings[i]; m.Run.Ordered && string(s.Name) == abi.EditionSetting {
			n, _ := strconv.Atoi(string(s.Value)) // 0 is edition 1
			m.Run.Edition = abi.Edition(n)
		}
	}
}

// consume removes the turn's event from the inbox, and closes its step. reacted is true if the turn
// makes a step.
func (m *Machine) consume(reacted bool) {
	r := &m.Run
	m.discard(func(q Queued) bool { return q.Number == m.queued })
	if m.event.Kind == abi.RecordCancel && r.Edition.ScopesCancellation() {
		m.stop()
	} else if m.event.Kind == abi.RecordCancel {
		r.cancelling = true
	}
	i, open := r.find(m.event.Step)
	if open && r.Open[i].isHandler() {
		if isUpdate(Queued{Signal: r.Open[i].Name}) {
			r.updates = append(r.updates, m.event.Arrival())
		}
		return
	}
	m.sparing = open && r.Open[i].spared
	if reacted && r.cancelDue() && !m.sparing {
		r.postponed++
	}
	if open {
		status, forwarded := outcome(&m.event), r.Open[i].forwarded
		r.doubts.noteOutcome(&r.Open[i], &m.event)
		r.Open = slices.Delete(r.Open, i, i+1)
		if reacted && status == Cancelled || forwarded && status != Completed {
			m.deliverCancel(true)
		}
	}
}

func (m *Machine) apply(c *abi.Record, recorded *Command) {
	r := &m.Run
	switch c.Kind {
	case abi.RecordDrop:
		m.drop(c)
	case abi.RecordStop:
		m.stop()
	case abi.RecordAnswer:
		m.completeUpdate(c)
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
		m.open(c, recorded)
	}
}

// drop closes a step. The result that it discards may be a part of a stream, so that stream ends.
func (m *Machine) drop(c *abi.Record) {
	r := &m.Run
	m.endStream(c.Step)
	i, open := r.find(c.Step)
	if !open {
		return
	}
	p := &r.Open[i]
	r.doubts.add(p.doubt)
	if c.Status == abi.DropAborts && p.Kind == abi.RecordRequest {
		m.abortRequest(p.Step)
		m.warnOfKeylessFetch(m.requestOf(p))
	} else {
		m.close(p)
	}
	m.endStream(streamOf(p.Kind, p.Name))
	r.closing = r.closing || p.isHandler()
	m.discard(func(q Queued) bool { return q.step == c.Step })
	r.Open = slices.Delete(r.Open, i, i+1)
}

// open starts a step.
func (m *Machine) open(c *abi.Record, recorded *Command) {
	if isRefused(c) {
		m.refuse(c)
		return
	}
	r := &m.Run
	p := Pending{Step: c.Step, Kind: c.Kind, Child: recorded.Child, Name: c.Name, Key: c.Key, Since: r.Updated, entry: r.Entries - 1, spared: m.sparing}
	if !p.Child {
		p.Key = prefix(p.Key, keyPreviewBytes)
	}
	p.shielded, p.endless = c.Flags&abi.FlagShielded != 0, c.Flags&abi.FlagEndless != 0
	p.doubt = r.doubtOf(recorded)
	if r.lineage.retrace.until != 0 {
		p.place = m.placeOf(c, recorded.Hash, p.Child)
	}
	switch {
	case c.Kind == abi.RecordWait:
		r.closing = r.closing && !p.endless
	case c.Kind != abi.RecordSleep:
		m.warnOfGuessedKey(recorded)
		r.position = recorded.position
		m.Host.Apply(r.ID, c)
		r.position = 0
	case isMarker(c) && p.place == 0 && m.CatchingUp && r.clock < c.Time && c.Time < r.Updated*1000:
		p.Due = r.Updated // a deadline that has passed during the outage waits like any other
		m.Host.SetTimer(r.ID, c.Step, p.Due)
	case isMarker(c) || p.place != 0:
		p.resolved = true
		m.enqueueAt(cmp.Or(p.place, c.Time), nil, abi.Record{Kind: abi.RecordResult, Step: c.Step})
	case !p.endless:
		p.Due = r.Updated + max(c.Time, 0)
		m.Host.SetTimer(r.ID, c.Step, p.Due)
	}
	if r.Steps = c.Step; hasResult(c.Kind) {
		r.Open = append(r.Open, p)
	}
}

func isMarker(c *abi.Record) bool { return c.Kind == abi.RecordSleep && c.Flags&abi.FlagMarker != 0 }

// close ends a step whose result the run will not get. Its call continues, unless the run has stopped.
// Edition 2 does not retry its request.
func (m *Machine) close(p *Pending) {
	m.stopTimer(p)
	if m.Run.stopped {
		m.giveUp(p)
	} else if m.Run.Edition.ScopesCancellation() {
		m.stopRetries(p)
	}
}

func (m *Machine) stopTimer(p *Pending) {
	if p.Kind == abi.RecordSleep && !p.resolved && !p.endless {
		m.Host.CancelTimer(p.Step)
	}
}

// closeSteps abandons all steps.
func (m *Machine) closeSteps() {
	r := &m.Run
	for i := range r.Open {
		r.doubts.add(r.Open[i].doubt)
		m.close(&r.Open[i])
	}
	m.endStreams(func(stream) bool { return true })
	if r.stopped {
		m.abortRequest(0)
	}
	if r.inGrace {
		m.Host.CancelTimer(graceStep)
	}
	m.abandonUpdates()
	m.discard(func(q Queued) bool { return q.Signal == nil })
	m.Forget()
	r.Open, r.cancelling, r.shielded, r.inGrace, r.closing = nil, false, false, false, false
}

// finish stores the result and gives all of the run's values one expiry time, so that a finished
// run needs no timer.
func (m *Machine) finish(result abi.Record) {
	m.touch()
	m.closeSteps()
	m.refuseUpdates(409, "the run ended before it received this update")
	r := &m.Run
	r.Status, r.Result, r.Expires = outcome(&result), r.withDoubts(result), r.Updated+cmp.Or(m.Config.Retention, DefaultRetention)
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
// one, and with its cancellation. Its seed derives from this one's, as in Machine.SeedOf.
func (m *Machine) continueAsNew(c *abi.Record) {
	r := &m.Run
	if r.Cancelled && r.Edition.ScopesCancellation() {
		m.finish(cancellation(0, cancelledText))
		return
	}
	m.closeSteps()
	var ext []byte
	if first, err := ParseEntry(m.Host.Get(ID{Journal, 0})); err == nil {
		m.Seed = origin{run: r.ID}.seed(first.Event.Key, 0)
		ext = filterExt(ext, first.Event.Ext, abi.TagHeader, abi.TagCoordinates)
	}
	m.deleteJournal()
	for i := range r.Inbox {
		r.Inbox[i].after = 0
	}
	r.Generation, r.Entries, r.Steps, r.Bytes, r.Settings, r.lineage = r.Generation+1, 0, 0, 0, nil, r.lineage.forNextGeneration()
	r.keeping = keeping{}
	m.begin(c.Value, filterExt(ext, c.Ext, abi.TagType))
	if r.Cancelled {
		m.enqueue(nil, abi.Record{Kind: abi.RecordCancel})
	}
	m.Suspend(0) // a workflow that always continues must not block its task
}

func (m *Machine) deleteJournal() {
	for n := range m.Run.Entries {
		m.Host.Put(ID{Journal, n}, nil, 0)
	}
}

func filterExt(to, ext []byte, tags ...uint8) []byte {
	for tag, value, rest, ok := abi.NextExt(ext); ok; tag, value, rest, ok = abi.NextExt(rest) {
		if slices.Contains(tags, tag) {
			to = abi.AppendExt(to, tag, value)
		}
	}
	return to
}
