package workflow

import (
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// maxClaims limits the trials of one turn, because each replays the run.
const maxClaims = 64

// trial decides whether a run has used the signals that went to the losers of its races.
//
// A guest cannot know that: a callback may have stored the signal, or only converted it for a race that
// is over. So the Machine replays the run without those signals. If it makes the same commands, that
// history replaces the real one, and the signals return to the inbox. Either way, each signal is
// received once in the history that continues. A trial belongs to one turn, and is not stored.
type trial struct {
	begun  bool         // the guest has run this turn before
	claims []abi.Record // the waits whose signals the replay in progress omits
	want   []Command    // the turn's commands with those signals
	singly bool         // a trial of several has failed
	judged []uint32     // a step of each trial that has ended
}

func (t *trial) omits(step uint32) bool {
	return slices.ContainsFunc(t.claims, func(c abi.Record) bool { return c.Step == step })
}

// blank returns an entry whose event only advances the clock.
func blank(e Entry) Entry {
	e.Event = abi.Record{Kind: abi.RecordResult, Time: e.Event.Time, Key: e.Event.Key}
	return e
}

// reclaim ends and starts the trials of a turn. It returns true if the turn can be committed.
func (m *Machine) reclaim() bool {
	t, commands := &m.trial, m.cursor.commands
	if t.claims != nil {
		if !slices.EqualFunc(t.want, commands, func(want Command, got abi.Record) bool { return want.matches(&got) }) {
			m.rejectTrial()
			return false
		}
		m.adoptTrial()
	}
	claims := slices.DeleteFunc(m.cursor.claims, func(c abi.Record) bool {
		return c.Step == 0 || c.Step > m.Run.Steps || slices.Contains(t.judged, c.Step)
	})
	if len(claims) > 0 && len(t.judged) >= maxClaims {
		m.warn("unread-signal", "too many signals went to the losers of races to check each; use a signal handler or a wait with a timeout")
		claims = nil
	}
	if len(claims) == 0 {
		*t = trial{}
		return true
	}
	if t.singly {
		claims = claims[:1]
	}
	t.begun, t.claims, t.want = true, claims, nil
	for i := range commands {
		t.want = append(t.want, summarize(&commands[i]))
	}
	m.Forget()
	return false
}

func (m *Machine) rejectTrial() {
	t := &m.trial
	if len(t.claims) == 1 {
		t.judged = append(t.judged, t.claims[0].Step)
	}
	t.claims, t.singly = nil, true
	m.Forget()
}

func (m *Machine) adoptTrial() {
	r, t := &m.Run, &m.trial
	m.findSignals(t.claims, func(n uint32, name []byte, e Entry) {
		at, open := r.find(e.Event.Step)
		if open {
			return
		}
		r.Open = slices.Insert(r.Open, at, Pending{Step: e.Event.Step, Kind: abi.RecordWait, Name: name, Since: e.Event.Time})
		m.requeue(name, e.Event).after = r.Steps
		value := new(blank(e)).Encode()
		r.Bytes += int64(len(value) - len(m.Host.Get(ID{Journal, n})))
		m.Host.Put(ID{Journal, n}, value, 0)
	})
	r.revision++
	t.judged, t.claims = append(t.judged, t.claims[0].Step), nil
}
