package workflow

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/weir-run/weir/sdk/abi"
)

const (
	// maxTallied limits the steps in a Tallies to about 16 MiB.
	maxTallied = 1 << 18
	// tallyCost is the size of an empty tally, in steps.
	tallyCost = 8
)

// Tallies caches the positions that runs have used, so that a turn need not read the whole journal.
// The machines of one goroutine may share it. The zero value is ready to use.
//
// In a run that is [Run.Positional], the position of a request, call or send replaces its step number
// in its key and seed. A position is a hash of the command and of its ordinal among the run's identical
// ones. So it stays the same if the run starts again with other steps, or makes them in another order.
// Sleeps have positions too, which are not stored. Two sleeps are identical if their durations are.
type Tallies struct {
	runs map[uint64]*tally // by Run.ID
	size int
}

type tally struct {
	steps  []uint64         // the position of each step from 1, or 0
	sleeps map[int64]uint64 // their number by duration
	used   map[uint64]bool
	next   map[uint64]uint64 // by the position of a repeated command's first use: all lower ordinals are used
}

// take removes and returns the tally of a run, or nil.
func (all *Tallies) take(run uint64) *tally {
	t := all.runs[run]
	if t != nil {
		delete(all.runs, run)
		all.size -= tallyCost + len(t.steps)
	}
	return t
}

func (all *Tallies) put(run uint64, t *tally) {
	all.size += tallyCost + len(t.steps)
	for other := range all.runs {
		if all.size <= maxTallied {
			break
		}
		all.take(other)
	}
	if all.runs == nil {
		all.runs = map[uint64]*tally{}
	}
	all.runs[run] = t
}

// assignPositions sets the positions of a turn's commands.
func (m *Machine) assignPositions(commands []abi.Record, recorded []Command) error {
	t, err := m.takeTally(func(steps uint32) bool { return steps == m.Run.Steps }) // it has more if its last turn was not committed
	if err != nil {
		return err
	}
	for i := range commands {
		if c := &commands[i]; isEnd(c.Kind) {
			return nil
		} else if hasEffect(c) && c.Kind != abi.RecordEmit {
			recorded[i].position = t.positionOf(c, &recorded[i])
		}
		t.add(&recorded[i])
	}
	m.Tallies.put(m.Run.ID, t)
	return nil
}

// takeTally returns the run's cached tally if its number of steps fits, and otherwise reads the journal.
func (m *Machine) takeTally(fits func(steps uint32) bool) (*tally, error) {
	if m.Tallies == nil {
		m.Tallies = new(Tallies)
	}
	if t := m.Tallies.take(m.Run.ID); t != nil && fits(uint32(len(t.steps))) {
		return t, nil
	}
	journal, err := ReadJournal(&m.Run, m.Host.Get)
	t := &tally{used: map[uint64]bool{}, next: map[uint64]uint64{}, sleeps: map[int64]uint64{}}
	for _, e := range journal {
		for i := range e.Commands {
			t.add(&e.Commands[i])
		}
	}
	return t, err
}

// Position identifies a request, call, send or sleep even if the run starts again with other steps; see
// [Tallies]. It is 0 for other steps, and in a run that is not [Run.Positional]. A [Host] may call it.
func (m *Machine) Position(step uint32) uint64 {
	if !m.Run.Positional || step == 0 || step > m.Run.Steps+1 {
		return 0
	}
	t, err := m.takeTally(func(steps uint32) bool { return steps >= step })
	if err != nil || int(step) > len(t.steps) { // the next replay reports a damaged journal
		return 0
	}
	m.Tallies.put(m.Run.ID, t)
	return t.steps[step-1]
}

func (t *tally) add(c *Command) {
	if c.Kind == abi.RecordSleep && c.Flags&(abi.FlagMarker|abi.FlagEndless) == 0 {
		t.sleeps[c.Time]++
		le := binary.LittleEndian
		t.steps = append(t.steps, max(hash(&abi.Record{Value: le.AppendUint64(le.AppendUint64(nil, uint64(c.Time)), t.sleeps[c.Time])}), 1))
	} else if isStep(c.Kind) {
		t.steps, t.used[c.position] = append(t.steps, c.position), true
	}
}

// positionOf must not change, because services store the keys.
func (t *tally) positionOf(c *abi.Record, recorded *Command) uint64 {
	if first := firstAttempt(c); first != c.Step && int(first) <= len(t.steps) && recorded.ownKey() == nil {
		return t.steps[first-1]
	}
	le := binary.LittleEndian
	command := append(le.AppendUint64(otherHeaders(c), recorded.Hash), byte(c.Kind))
	at := func(ordinal uint64) uint64 {
		sum := sha256.Sum256(le.AppendUint64(command, ordinal))
		return max(le.Uint64(sum[:]), 1)
	}
	first := at(0)
	position := first
	for t.used[position] {
		t.next[first]++
		position = at(t.next[first])
	}
	return position
}

// placed returns the values from which a step's key and seed derive.
func (o origin) placed() (run uint64, step uint32) {
	if o.position == 0 {
		return o.run, o.step
	}
	return o.run ^ o.position, 0
}
