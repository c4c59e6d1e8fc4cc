package sim

import (
	"maps"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// granted compares the places that a job gets with where it is to run, and with who is there.
func (y *yard) granted(g *wire.Grant) {
	j := y.jobs[g.Job]
	if j == nil || j.attempt != g.Attempt.Attempt || j.asks > 0 {
		return // it has given them back by now
	}
	y.Grants++
	for _, place := range g.Places {
		j.places = append(j.places, place.Endpoint)
	}
	y.say("%s gets %v", g.Job, j.places)
	if len(j.places) != j.tasks {
		y.violate("slots", "%s has %d tasks and gets %v", g.Job, j.tasks, j.places)
	}
	y.near(g.Job, j)
	for _, name := range j.places {
		m := y.machines[name]
		if m == nil { // it is lost, which is heard next
			continue
		}
		if !m.labels.Have(j.placement.Labels) {
			y.violate("labels", "%s needs %s, and gets %s with %s", g.Job, j.placement.Labels, name, m.labels)
		}
		used, found := 0, true // a TaskManager may be given too many, or others, while a takeover looks for what runs there
		for _, other := range slices.Sorted(maps.Keys(y.jobs)) {
			o := y.jobs[other]
			n := y.tasksOf(o, name)
			found = found && (n == 0 || o.found == 0)
			if used += n; n > 0 && o.found == 0 && o.placement.Group() != j.placement.Group() {
				y.violate("groups", "%s of group %s gets %s beside %s of group %s", g.Job, j.placement.Group(), name, other, o.placement.Group())
			}
		}
		if used > m.slots && found {
			y.violate("slots", "%s has %d tasks in %d slots", name, used, m.slots)
		}
		if left := y.left(name); j.placement.PerTask.Cores > 0 && left.Cores < 0 || j.placement.PerTask.Memory > 0 && left.Memory < 0 {
			y.violate("resources", "%s has %s, and %+v are left with %s", name, m.resources, left, g.Job)
		}
	}
}

// left is what the tasks of a TaskManager leave of its cores and memory, below 0 when they need more. Those that a takeover still
// looks for do not count.
func (y *yard) left(name string) functions.Resources {
	left := y.machines[name].resources
	for _, j := range y.jobs {
		if n := y.tasksOf(j, name); j.found == 0 {
			left.Cores -= float64(n) * j.placement.PerTask.Cores
			left.Memory -= int64(n) * j.placement.PerTask.Memory
		}
	}
	return left
}

// fitting is how many tasks of a job fit into so many slots, cores and memory, tried one by one.
func fitting(j *placedJob, slots int, left functions.Resources) (n int) {
	for task := j.placement.PerTask; n < slots; n++ {
		left.Cores, left.Memory = left.Cores-task.Cores, left.Memory-task.Memory
		if task.Cores > 0 && left.Cores < 0 || task.Memory > 0 && left.Memory < 0 {
			break
		}
	}
	return n
}

// near looks whether two tasks of a job that goes on with its state would better have one another's places.
func (y *yard) near(name string, j *placedJob) {
	if j.before == nil || len(j.places) != j.tasks {
		return
	}
	got := stays(j.before, j.places)
	for a := range j.places {
		for b := range a {
			other := slices.Clone(j.places)
			other[a], other[b] = other[b], other[a]
			if n := stays(j.before, other); n > got {
				y.violate("state", "%s goes from %v to %v, and would read less with %v", name, j.before, j.places, other)
			}
		}
	}
	j.before = nil
}

// stays is how many of 60 key groups, which 1 to 5 tasks share evenly, have the TaskManager that they had.
func stays(before, after []string) (n int) {
	const groups = 60
	for g := range functions.KeyGroup(groups) {
		if before[functions.Owner(g, groups, len(before))] == after[functions.Owner(g, groups, len(after))] {
			n++
		}
	}
	return n
}

// owned says that the fleet has started a TaskManager, or would.
func (y *yard) owned(name string) bool { return strings.HasPrefix(name, "tm-") }

// judge looks at what is left when nothing has happened for long: nobody waits for slots that are there, or that may be started, and as
// many are free as are to be.
func (y *yard) judge() {
	hired, free := 0, 0
	for name, m := range y.machines {
		used := 0
		for _, j := range y.jobs {
			used += y.tasksOf(j, name)
		}
		free += max(0, m.slots-used)
		if y.owned(name) {
			hired++
		}
	}
	started := 0 // TaskManagers that may be started
	if y.fleet.Driver != nil && !y.driver.failing.Load() {
		started = y.fleet.Max - hired
		if started > 0 && free < y.fleet.Spare {
			y.violate("spare", "%d slots are free, and %d are to be", free, y.fleet.Spare)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(y.jobs)) {
		j := y.jobs[name]
		if len(j.places) > 0 {
			continue
		}
		room := y.roomFor(j)
		if y.fleet.Labels.Have(j.placement.Labels) {
			room += started * fitting(j, y.fleet.Slots, y.fleet.Resources)
		}
		switch {
		case room >= j.tasks:
			y.violate("starvation", "%s waits for %d slots (%+v), and %d are there or may be started", name, j.tasks, j.placement, room)
		case j.told == "":
			y.violate("told", "%s waits, and nobody says for what", name)
		}
	}
}

// roomFor is how many slots are free that a job could have.
func (y *yard) roomFor(j *placedJob) (free int) {
	for name, m := range y.machines {
		used, others := 0, false
		for _, o := range y.jobs {
			n := y.tasksOf(o, name)
			used += n
			others = others || n > 0 && o.placement.Group() != j.placement.Group()
		}
		if m.labels.Have(j.placement.Labels) && !others && !m.leaves {
			free += fitting(j, m.slots-used, y.left(name))
		}
	}
	return free
}
