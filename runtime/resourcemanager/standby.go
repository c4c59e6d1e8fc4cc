package resourcemanager

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// standbyPlan places standbys in the slots that tasks leave free.
//
// Standbys are never entered in the slot table, so they cannot keep a task from a slot. The plan is
// made again on a copy of the table after each change. A standby stays where it is if it still
// fits, with its task's cores, memory, labels and slot group.
type standbyPlan struct {
	free    table
	jobs    map[string]*jobStandbys // by uid
	missing int
}

// jobStandbys is the part of a standbyPlan for one job.
type jobStandbys struct {
	grant
	hosts   map[string][]int // tasks by TaskManager
	copies  []int            // by task
	credit  map[string]int   // slots reserved for the job's next attempt, which its standbys may use
	missing int
}

// planStandbys makes a plan for the TaskManagers in free, which it modifies.
func (s *slots) planStandbys(free table) *standbyPlan {
	p := &standbyPlan{free: free, jobs: map[string]*jobStandbys{}}
	for uid := range s.standbyJobs {
		held := s.grants[uid]
		if s.fixed {
			held.placement = functions.Placement{}
		}
		p.jobs[uid] = &jobStandbys{grant: held, hosts: map[string][]int{}, copies: make([]int, len(held.places)), credit: tally(held.kept.places)}
	}
	uids, names := slices.Sorted(maps.Keys(p.jobs)), slices.Sorted(maps.Keys(free))
	for _, uid := range uids {
		p.keep(uid, names, s.spares[uid].Standbys)
	}
	for _, uid := range uids {
		p.fill(p.jobs[uid], names)
	}
	return p
}

func tally(names []string) map[string]int {
	counts := map[string]int{}
	for _, name := range names {
		counts[name]++
	}
	return counts
}

// keep places the standbys that exist: first those that are assigned and loaded, then loaded ones
// that a previous leader assigned, then those that are still loading.
func (p *standbyPlan) keep(uid string, names []string, assigned map[string][]int) {
	j := p.jobs[uid]
	for pass := range 3 {
		for _, name := range names {
			if m := p.free[name]; len(m.verdict.Faults) > 0 && m.misses(j.clusters) { // only a last resort for fill
				continue
			}
			tasks := assigned[name]
			if pass < 2 {
				tasks = p.free[name].loaded(uid, len(j.places))
			}
			for _, task := range tasks {
				if (pass > 0 || slices.Contains(assigned[name], task)) && p.fits(j, task, name) {
					p.add(j, task, name)
				}
			}
		}
	}
}

// fill places the missing standbys, giving every task one before any gets a second.
func (p *standbyPlan) fill(j *jobStandbys, names []string) {
	tasks := tally(j.places)
	for copies := range j.needs.Standby {
		for task := range j.places {
			if j.copies[task] > copies {
				continue
			}
			best, least := "", []int(nil)
			for _, name := range names {
				if !p.fits(j, task, name) {
					continue
				}
				if cost := p.cost(j, task, name, tasks[name]); best == "" || slices.Compare(cost, least) < 0 {
					best, least = name, cost
				}
			}
			if best != "" {
				p.add(j, task, best)
			} else if !p.exchange(j, task, names) {
				j.missing++
				p.missing++
			}
		}
	}
}

// exchange handles a task whose own TaskManager has the only free slot. Another standby moves there,
// and the task's standby takes its place.
func (p *standbyPlan) exchange(j *jobStandbys, task int, names []string) bool {
	home := j.places[task]
	if !p.hasRoom(j, home) {
		return false
	}
	for _, name := range names {
		for i, other := range j.hosts[name] {
			if j.apart(task, name) && j.apart(other, home) {
				j.hosts[name][i] = task
				j.copies[task]++
				j.copies[other]--
				p.add(j, other, home)
				return true
			}
		}
	}
	return false
}

// cost ranks a TaskManager for a task's standby, most important criterion first.
func (p *standbyPlan) cost(j *jobStandbys, task int, name string, tasks int) []int {
	m, home, label := p.free[name], p.free[j.places[task]], j.placement.SpreadOver
	var cost []int
	for _, bad := range []bool{
		m.misses(j.clusters) || slices.ContainsFunc(m.apart, func(other string) bool { return slices.Contains(j.places, other) }),
		label != "" && home != nil && home.labels[label] == m.labels[label],
		m.hired && m.used() == 0, // it could be stopped
		// The tasks of a TaskManager share their delta files, so one reader is cheapest.
		!slices.ContainsFunc(j.hosts[name], func(other int) bool { return j.places[other] == j.places[task] }),
	} {
		if cost = append(cost, 0); bad {
			cost[len(cost)-1] = 1
		}
	}
	return append(cost, tasks+len(j.hosts[name]), tasks, -m.free())
}

func (p *standbyPlan) fits(j *jobStandbys, task int, name string) bool {
	return task >= 0 && task < len(j.places) && j.copies[task] < j.needs.Standby && p.hasRoom(j, name) && j.apart(task, name)
}

// apart reports whether a TaskManager has neither a task nor one of its standbys.
func (j *jobStandbys) apart(task int, name string) bool {
	return name != j.places[task] && !slices.Contains(j.hosts[name], task)
}

func (p *standbyPlan) hasRoom(j *jobStandbys, name string) bool {
	m := p.free[name]
	return m != nil && m.spare.Follows && (j.credit[name] > 0 || m.freeFor(&j.placement) > 0) && m.takes(&j.placement)
}

func (p *standbyPlan) add(j *jobStandbys, task int, name string) {
	j.hosts[name] = append(j.hosts[name], task)
	j.copies[task]++
	if j.credit[name]--; j.credit[name] < 0 {
		p.free.take([]string{name}, &j.placement)
	}
}

// loaded returns the tasks of which the TaskManager has reported a standby.
func (m *taskManager) loaded(uid string, parallelism int) []int {
	if set := m.spare.Ready[uid]; set.Parallelism == parallelism {
		return set.Tasks
	}
	return nil
}

// assignSpares tells the JobManager about each job whose standbys or compilers have changed. The
// compilers of a known attempt are updated only on a tick. sent holds the other messages of this event.
func (s *slots) assignSpares(tick bool, sent []action) (actions []action) {
	plan := s.planStandbys(s.managers.copied())
	s.missingStandbys = plan.missing
	for name, m := range s.managers {
		m.standbys = plan.free[name].used() - m.used()
	}
	affected := maps.Clone(s.standbyJobs)
	for _, a := range sent {
		if g, ok := a.message.(*wire.Grant); ok {
			affected[g.Job] = true
		}
	}
	if tick {
		others := len(s.managers) > 1 || len(s.spares) > 0 // a sole TaskManager compiles for no job
		for uid, held := range s.grants {
			if others || held.needs.SpreadOver != "" {
				affected[uid] = true
			}
		}
	}
	for uid := range affected {
		held := s.grants[uid]
		if held.needs == (wire.SpareNeeds{}) {
			delete(s.spares, uid)
			continue
		}
		last, told := s.spares[uid]
		next := wire.Spares{Attempt: wire.Attempt{Job: uid, Attempt: held.attempt}, Compilers: last.Compilers, MissingLabel: s.missingLabel(held.needs.SpreadOver)}
		if tick || told && last.Attempt != next.Attempt {
			next.Compilers = s.compilers(&held)
		}
		if j := plan.jobs[uid]; j != nil {
			for _, tasks := range j.hosts {
				slices.Sort(tasks)
			}
			next.Standbys, next.Shortage = j.hosts, s.standbyShortage(j)
		}
		if (told || next.Standbys != nil || next.Compilers != nil || next.MissingLabel != "") && !reflect.DeepEqual(last, next) {
			s.spares[uid] = next
			actions = append(actions, action{to: s.jobs, message: &next})
		}
	}
	slices.SortFunc(actions, func(a, b action) int {
		return strings.Compare(a.message.(*wire.Spares).Job, b.message.(*wire.Spares).Job)
	})
	return actions
}

// compilers returns the TaskManagers that have none of a job's tasks and could take one.
func (s *slots) compilers(held *grant) (names []string) {
	if !held.needs.Precompile {
		return nil
	}
	for name, m := range s.managers {
		if m.spare.Precompiles && m.freeFor(&held.placement) > 0 && m.takes(&held.placement) && !slices.Contains(held.places, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// missingLabel returns label if no TaskManager of a cluster has it, and otherwise "".
func (s *slots) missingLabel(label string) string {
	if label == "" || s.fixed || len(s.managers.where(func(m *taskManager) bool { return m.labels[label] != "" })) > 0 {
		return ""
	}
	return label
}

func (s *slots) standbyShortage(j *jobStandbys) string {
	if j.missing == 0 {
		return ""
	}
	text := fmt.Sprintf("no spare slot for %d of %d standbys: each needs a free slot%s on a TaskManager that has no other copy of its task",
		j.missing, j.needs.Standby*len(j.places), wishes(&j.placement))
	switch {
	case s.fixed:
		return text + ", and a single server has only one TaskManager"
	case len(s.managers.where(func(m *taskManager) bool { return !m.spare.Follows && m.free() > 0 })) > 0:
		return text + "; TaskManagers of an older release cannot hold standbys"
	case s.outlook != byHand && s.recruit.suits(&j.placement):
		return text + "; " + s.outlook
	}
	return text
}

// forStandbys returns how many more TaskManagers, up to most, would give missing standbys a slot. It
// adds them to trial.
func (f *fleet) forStandbys(s *slots, trial table, most int) (n int) {
	if s.missingStandbys == 0 || most <= 0 {
		return 0
	}
	for missing := s.planStandbys(trial.copied()).missing; missing > 0 && n < most; n++ {
		name := fmt.Sprint("standby ", n)
		trial[name] = f.recruit()
		left := s.planStandbys(trial.copied()).missing
		if left >= missing {
			delete(trial, name)
			break
		}
		missing = left
	}
	return n
}

// neededForStandbys reports whether stopping a TaskManager would leave a standby without a slot, or
// could move it into the zone of its task.
func (s *slots) neededForStandbys(name string) bool {
	if s.managers[name].standbys == 0 && s.missingStandbys == 0 && len(s.closed) == 0 {
		return false
	}
	with, without := s.planStandbys(s.managers.copied()), s.managers.copied()
	for _, j := range with.jobs {
		if j.placement.SpreadOver != "" && len(j.hosts[name]) > 0 {
			return true
		}
	}
	delete(without, name)
	return s.planStandbys(without).missing > with.missing
}
