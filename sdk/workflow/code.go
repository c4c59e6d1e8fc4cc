package workflow

import (
	"bytes"
	"errors"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// MoveToCurrent puts the run on the code of Config. The caller has checked it with [ReplayExactly].
func (m *Machine) MoveToCurrent() {
	m.takeCurrentCode()
	m.changed = true
	m.Forget()
}

// Stay keeps the run on its code, because the code tried cannot replay it. The host must send the
// run's activations there until it ends or continues as new.
func (m *Machine) Stay(code, tried uint64) {
	m.Run.Code, m.Run.Tried, m.changed = code, tried, true
}

// Pause pauses a run that the host cannot give to its code.
func (m *Machine) Pause(cause string) {
	m.pause(cause)
	m.Run.keeping.reason = pausedByJob
}

// Suspended reports whether the run postpones its turns, and has not failed; see [Machine.Suspend].
func (r *Run) Suspended() bool { return r.Status == Running && r.asleep && r.Attempts == 0 }

// staysBehind reports whether the workflow is deployed, but the run is on earlier code.
func (m *Machine) staysBehind() bool {
	return m.Run.Code != m.Config.Code && len(m.Config.Versions) > 0
}

// noteForTrial adds to the entry of a turn what only ReplayExactly compares. Code that keeps no runs
// records nothing, so that older servers can read its entries.
func (m *Machine) noteForTrial(e *Entry, commands []abi.Record) {
	if m.Config.Code == 0 && m.Run.Code == 0 {
		return
	}
	e.Draws = m.cursor.draws
	for i := range commands {
		if others := otherHeaders(&commands[i]); others != nil {
			e.Commands[i].Ext = abi.AppendHeader(e.Commands[i].Ext, headerOthers, others)
		}
	}
}

// sentOtherwise returns what r may send differently from c, although a replay accepts it, or "". The
// journal has only the start of a long key, and editions 1 and 2 record no headers of a fetch.
func (c *Command) sentOtherwise(r *abi.Record, services Services) string {
	if c.Kind != abi.RecordRequest {
		return ""
	}
	made := Command{Record: abi.Record{Ext: requestNotes(r)}}
	switch {
	case firstAttempt(&c.Record) != firstAttempt(r) || !bytes.Equal(c.ownKey(), made.ownKey()) || len(c.ownKey()) >= keyPreviewBytes:
		return "another idempotency key"
	case services != nil && services.ReplayIgnoresBody(string(r.Name), string(r.Key)):
	case !bytes.Equal(abi.PseudoHeader(c.Ext, headerOthers), otherHeaders(r)):
		return "other headers"
	}
	return ""
}

// ReplayExactly is [ReplayFor] for code that may take over a run. It also compares the idempotency
// keys and headers that the run has sent, whatever its edition, and how many random numbers each turn
// drew, because a further draw changes all later ones. Without a count, the code must draw none.
func ReplayExactly(services Services, run *Run, journal []Entry, guest Guest) error {
	_, err := replay(cursor{exact: true}, services, run, journal, guest)
	return err
}

// ForeignInput returns the start event of a generation that has yet to begin, if the run has continued
// as new from other code than that which will read the input. That code has [Echo].
func (m *Machine) ForeignInput() (start abi.Record, ok bool) {
	r, c := &m.Run, &m.Config
	if r.Generation == 0 || r.Entries > 0 || c.Code == 0 || len(c.Versions) == 0 || r.Code == c.Code && r.Version == slices.Max(c.Versions) {
		return start, false
	}
	return m.StartEvent()
}

// StartEvent returns the event that has the input of the run's generation.
func (m *Machine) StartEvent() (start abi.Record, ok bool) {
	r := &m.Run
	if r.Entries > 0 {
		e, err := ParseEntry(m.Host.Get(ID{Journal, 0}))
		return e.Event, err == nil
	}
	i := slices.IndexFunc(r.Inbox, func(q Queued) bool { return q.Signal == nil })
	if i < 0 {
		return start, false
	}
	e, err := ParseEntry(m.read(&r.Inbox[i]))
	return e.Event, err == nil // Ready reports the error
}

// Echo returns the input of a start event as a version of a workflow decodes it, or nothing if the
// guest cannot encode it again. The workflow's body does not run.
func Echo(guest Guest, version uint32, start abi.Record) ([]byte, error) {
	start.Flags |= abi.FlagOrdered | abi.FlagEcho
	var c cursor
	reply, err := guest(start.Append((&abi.Activation{To: 1, Version: version}).Append(nil)))
	if err == nil {
		_, err = c.turn(bytes.Clone(reply))
	}
	if err != nil {
		return nil, err
	}
	for _, end := range c.commands {
		switch end.Kind {
		case abi.RecordReturn:
			return end.Value, nil
		case abi.RecordFail:
			return nil, errors.New(string(end.Aux))
		}
	}
	return nil, errReply
}
