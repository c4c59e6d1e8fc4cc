package workflow

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// maxClaims limits the trials of one turn, because each replays the run.
const maxClaims = 64

const (
	ambiguousSignal = "signal %q went to a branch that had lost a race (step %d), and it is unclear whether the new wait " +
		"wants that signal or another; await the branch's result before or instead of that wait, and resume the run"
	rewoundSignal = "signal %q was taken back from a branch that had lost a race, which undoes any change that it made " +
		"to variables; use a signal handler or a wait with a timeout"
)

func isAmbiguous(claim abi.Record) bool { return claim.Flags&abi.FlagFailed != 0 }

// trial decides whether a run of edition 1 or 2 has used the signals that went to the losers of its races.
//
// A guest cannot know that: a callback may have stored the signal, or only converted it for a race that
// is over. So the Machine replays the run without those signals. If it makes the same commands, that
// history replaces the real one, and the signals return to the inbox. Either way, each signal is
// received once in the history that continues. A trial belongs to one turn, and is not stored.
//
// A trial cannot see a variable that only a later turn uses. So a run that continues is never rewound
// silently: it gets a warning, or pauses if the guest has marked the claim as ambiguous.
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
		if i := slices.IndexFunc(t.claims, isAmbiguous); i >= 0 {
			m.pause(fmt.Sprintf(ambiguousSignal, t.claims[i].Name, t.claims[i].Step))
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
	ends := slices.ContainsFunc(t.want, func(c Command) bool { return c.Kind == abi.RecordReturn || c.Kind == abi.RecordFail })
	m.findSignals(t.claims, func(n uint32, name []byte, e Entry) {
		at, open := r.find(e.Event.Step)
		if open {
			return
		}
		if !ends {
			m.warn("unread-signal", fmt.Sprintf(rewoundSignal, name))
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
