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
type Tallies struct {
	runs map[uint64]*tally // by Run.ID
	size int
}

type tally struct {
	steps []uint64 // the position of each step from 1, or 0
	used  map[uint64]bool
	next  map[uint64]uint64 // by the position of a repeated command's first use: all lower ordinals are used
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
	if m.Tallies == nil {
		m.Tallies = new(Tallies)
	}
	t := m.Tallies.take(m.Run.ID)
	if t == nil || len(t.steps) != int(m.Run.Steps) { // its last turn was not committed
		journal, err := ReadJournal(&m.Run, m.Host.Get)
		if err != nil {
			return err
		}
		t = &tally{used: map[uint64]bool{}, next: map[uint64]uint64{}}
		for _, e := range journal {
			for i := range e.Commands {
				t.add(&e.Commands[i])
			}
		}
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

func (t *tally) add(c *Command) {
	if isStep(c.Kind) {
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
