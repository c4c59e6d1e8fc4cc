package resourcemanager

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
)

// table holds TaskManagers by name.
type table map[string]*taskManager

// choose returns a place for each task of a job, or nil if they do not fit. It does not change the
// table. State locality breaks ties; before lists the previous places, if any. It uses TaskManagers
// that cannot reach each other, or busy ones that are new to the job, only as a last resort.
func (t table) choose(tasks int, p *functions.Placement, before []string) []string {
	if t.roomFor(p) < tasks {
		return nil
	}
	open := t.where(func(m *taskManager) bool { return m.takes(p) && m.freeFor(p) > 0 })
	if together := open.company(); together.roomFor(p) >= tasks {
		open = together
	}
	calm := maps.Clone(open)
	maps.DeleteFunc(calm, func(name string, m *taskManager) bool { return m.busy && !slices.Contains(before, name) })
	if calm.roomFor(p) >= tasks {
		open = calm
	}
	candidates := make([]*candidate, 0, len(open))
	for name, m := range open {
		candidates = append(candidates, &candidate{name: name, value: m.labels[p.SpreadOver], free: m.freeFor(p), empty: m.used() == 0, standbys: m.standbys})
	}
	state := homesOf(before, tasks)
	if p.Strategy == functions.PackTasks {
		pack(candidates, tasks, state)
	} else {
		spread(candidates, tasks, state)
	}
	return state.all()
}

// candidate is a TaskManager with room for tasks of a job.
type candidate struct {
	name  string
	value string // of the job's SpreadOver label
	free  int
	own   int // tasks of the job assigned so far
	empty bool
	// standbys use some of the free slots. A task displaces one only if it gains by that.
	standbys int
}

// spread assigns each task to the label value with the fewest tasks of the job, and within it to
// the TaskManager with the fewest. Ties go to the most local state, then to the most free slots.
func spread(candidates []*candidate, tasks int, state *homes) {
	over := map[string]int{}
	for range tasks {
		best := slices.MinFunc(candidates, func(a, b *candidate) int {
			return cmp.Or(cmp.Compare(over[a.value], over[b.value]), cmp.Compare(a.own, b.own), cmp.Compare(state.most(b.name), state.most(a.name)),
				cmp.Compare(b.free-b.standbys, a.free-a.standbys), strings.Compare(a.name, b.name))
		})
		over[best.value]++
		best.own++
		if best.free--; best.free == 0 {
			candidates = slices.DeleteFunc(candidates, func(c *candidate) bool { return c == best })
		}
		state.give(best.name)
	}
}

// pack fills one TaskManager at a time, and uses empty ones only if the others lack room. It picks
// the fullest one that fits all remaining tasks, or else the one with the most room.
func pack(candidates []*candidate, tasks int, state *homes) {
	for left := tasks; left > 0; {
		begun, room := []*candidate{}, 0
		for _, c := range candidates {
			if !c.empty {
				begun, room = append(begun, c), room+c.free
			}
		}
		if room < left {
			begun = candidates
		}
		best := slices.MinFunc(begun, func(a, b *candidate) int {
			if a.free >= left && b.free >= left {
				return cmp.Or(cmp.Compare(a.free, b.free), cmp.Compare(state.most(b.name), state.most(a.name)), strings.Compare(a.name, b.name))
			}
			return cmp.Or(cmp.Compare(b.free, a.free), cmp.Compare(state.most(b.name), state.most(a.name)), strings.Compare(a.name, b.name))
		})
		candidates = slices.DeleteFunc(candidates, func(c *candidate) bool { return c == best })
		for range min(best.free, left) {
			state.give(best.name)
			left--
		}
	}
}

// crowding scores the skew over a label's values, then over TaskManagers. Lower is better.
func (t table) crowding(places []string, label string) []int {
	values, names := map[string]int{}, map[string]int{}
	for _, name := range places {
		values[t[name].labels[label]]++
		names[name]++
	}
	squares := func(counts map[string]int) (sum int) {
		for _, n := range counts {
			sum += n * n
		}
		return sum
	}
	return []int{squares(values), squares(names)}
}

func (t table) where(is func(*taskManager) bool) table {
	some := table{}
	for name, m := range t {
		if is(m) {
			some[name] = m
		}
	}
	return some
}

// roomFor returns how many tasks of a job fit. It runs for every waiting job on every event.
func (t table) roomFor(p *functions.Placement) (free int) {
	for _, m := range t {
		if m.takes(p) {
			free += m.freeFor(p)
		}
	}
	return free
}

// company returns a subset of TaskManagers that all reach each other. It repeatedly drops the one
// with the most broken connections.
func (t table) company() table {
	together := maps.Clone(t)
	for {
		worst, most := "", 0
		for name, m := range together {
			apart := 0
			for other, o := range together {
				if slices.Contains(m.apart, other) || slices.Contains(o.apart, name) {
					apart++
				}
			}
			if apart > most || apart == most && apart > 0 && name > worst {
				worst, most = name, apart
			}
		}
		if most == 0 {
			return together
		}
		delete(together, worst)
	}
}

func (t table) isBusy(name string) bool { return t[name] != nil && t[name].busy }

// crowded reports whether a TaskManager is busy or out of memory, and no other can relieve it.
func (t table) crowded() (crowded bool) {
	for _, m := range t {
		if !m.busy && m.free() > 0 {
			return false
		}
		crowded = crowded || !m.closed && (m.busy || m.ceiling > 0)
	}
	return crowded
}

// room returns the number of free slots, ignoring cores and memory.
func (t table) room() (free int) {
	for _, m := range t {
		free += m.free()
	}
	return free
}

func (t table) total() (slots int) {
	for _, m := range t {
		slots += m.slots
	}
	return slots
}

// take occupies slots for a job's tasks, and leave releases them.
func (t table) take(places []string, p *functions.Placement) {
	t.count(1, places, p.Group(), p.PerTask)
}

func (t table) leave(places []string, p *functions.Placement) {
	t.count(-1, places, p.Group(), p.PerTask)
}

// count adds a task at each place, or removes one if sign is -1. It skips lost TaskManagers.
func (t table) count(sign int, places []string, group string, each functions.Resources) {
	for _, name := range places {
		if m := t[name]; m != nil {
			m.reserved = m.reserved.Plus(sign, each)
			if m.tasks[group] += sign; m.tasks[group] == 0 {
				delete(m.tasks, group)
			}
		}
	}
}

// vacated clears the slot groups of TaskManagers that are now empty, ahead of their next Offer.
func (t table) vacated(places []string) {
	for _, name := range places {
		if m := t[name]; m != nil && len(m.tasks) == 0 {
			m.groups = nil
		}
	}
}

// copied returns a copy for trial placements.
func (t table) copied() table {
	all := make(table, len(t))
	for name, m := range t {
		one := *m
		one.tasks = maps.Clone(m.tasks)
		all[name] = &one
	}
	return all
}
