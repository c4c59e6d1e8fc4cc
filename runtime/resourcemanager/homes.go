package resourcemanager

import (
	"cmp"
	"maps"
	"slices"
)

// homes assigns a job's tasks to TaskManagers by state locality. A TaskManager passes the key
// groups of its previous tasks on in memory, whereas any other must read them from storage. Task i
// of n owns the i-th of n equal ranges of key groups, whatever their total.
type homes struct {
	places []string           // by task; empty until assigned
	parts  map[string][]share // by TaskManager, largest first
	others []string           // chosen TaskManagers with no state of any unassigned task
	whole  map[string][]share // parts before any assignment
}

// exchanged is the most tasks for which pairwise swaps are tried. Beyond it they cost too much.
const exchanged = 1024

// share is how much of a task's state a TaskManager has.
type share struct{ task, part int }

// homesOf prepares to place tasks. before lists the job's previous places, if any.
func homesOf(before []string, tasks int) *homes {
	h := &homes{places: make([]string, tasks), parts: map[string][]share{}}
	for i, name := range before {
		// Of tasks*len(before) units, old task i had [i*tasks, (i+1)*tasks), and new task t gets
		// [t*len(before), (t+1)*len(before)).
		from, to := i*tasks, (i+1)*tasks
		for t := from / len(before); t*len(before) < to; t++ {
			part := min(to, (t+1)*len(before)) - max(from, t*len(before))
			parts := h.parts[name]
			if last := len(parts) - 1; last >= 0 && parts[last].task == t {
				parts[last].part += part
				continue
			}
			h.parts[name] = append(parts, share{t, part})
		}
	}
	for _, parts := range h.parts {
		slices.SortStableFunc(parts, func(a, b share) int { return cmp.Compare(b.part, a.part) })
	}
	h.whole = maps.Clone(h.parts)
	return h
}

func (h *homes) part(name string, task int) int {
	for _, s := range h.whole[name] {
		if s.task == task {
			return s.part
		}
	}
	return 0
}

// most returns the largest share that a TaskManager has of any unassigned task's state.
func (h *homes) most(name string) int {
	parts := h.parts[name]
	for len(parts) > 0 && h.places[parts[0].task] != "" {
		parts = parts[1:]
	}
	if len(parts) == 0 {
		return 0
	}
	h.parts[name] = parts
	return parts[0].part
}

// give assigns a TaskManager the task of which it has the most state, or else a leftover one.
func (h *homes) give(name string) {
	if h.most(name) == 0 {
		h.others = append(h.others, name)
		return
	}
	h.places[h.parts[name][0].task] = name
}

// all returns each task's place, after the last give. A TaskManager gets adjacent tasks if
// possible, so that a later rescale moves little state.
func (h *homes) all() []string {
	slices.Sort(h.others)
	for t := range h.places {
		if h.places[t] == "" {
			h.places[t], h.others = h.others[0], h.others[1:]
		}
	}
	for len(h.places) <= exchanged && h.exchange() {
	}
	return h.places
}

// exchange swaps pairs of tasks if that reduces the state to read, and reports whether it did. give
// is greedy, so it may have assigned a task of which a later TaskManager has more state.
func (h *homes) exchange() (did bool) {
	for a, x := range h.places {
		for b, y := range h.places[:a] {
			if x != y && h.part(y, a)+h.part(x, b) > h.part(x, a)+h.part(y, b) {
				h.places[a], h.places[b] = y, x
				x, did = y, true
			}
		}
	}
	return did
}
