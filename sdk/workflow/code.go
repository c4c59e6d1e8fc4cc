package workflow

import (
	"bytes"

	"github.com/weir-run/weir/sdk/abi"
)

// MoveToCurrent puts the run on the code of Config. The caller has checked it with [ReplayExactly].
func (m *Machine) MoveToCurrent() {
	m.Run.Code, m.Run.Tried, m.changed = m.Config.Code, 0, true
	m.Forget()
}

// Stay keeps the run on its code, because the code tried cannot replay it. The host must send the
// run's activations there until it ends or continues as new.
func (m *Machine) Stay(code, tried uint64) {
	m.Run.Code, m.Run.Tried, m.changed = code, tried, true
}

// Pause pauses a run whose code the host cannot load.
func (m *Machine) Pause(cause string) { m.pause(cause) }

// Suspended reports whether the run postpones its turns, and has not failed; see [Machine.Suspend].
func (r *Run) Suspended() bool { return r.Status == Running && r.asleep && r.Attempts == 0 }

// staysBehind reports whether the workflow is deployed, but the run is on earlier code.
func (m *Machine) staysBehind() bool {
	return m.Run.Code != m.Config.Code && len(m.Config.Versions) > 0
}

// sameKey reports whether r is known to get the idempotency key with which c was sent. The journal has
// only the start of a long key.
func (c *Command) sameKey(r *abi.Record) bool {
	if c.Kind != abi.RecordRequest {
		return true
	}
	made := Command{Record: abi.Record{Ext: requestNotes(r)}}
	return firstAttempt(&c.Record) == firstAttempt(r) && bytes.Equal(c.ownKey(), made.ownKey()) && len(c.ownKey()) < keyPreviewBytes
}

// ReplayExactly is [ReplayFor] for code that may take over a run. It also compares the idempotency
// keys that the run has sent, whatever its edition.
func ReplayExactly(services Services, run *Run, journal []Entry, guest Guest) error {
	return replay(cursor{exactKeys: true}, services, run, journal, guest)
}
