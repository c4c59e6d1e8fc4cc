package resourcemanager

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// lostAfter is how long a TaskManager may be silent: five heartbeats, so that a pause of its machine is not a failure.
	lostAfter = 5 * time.Second
	// waitLimit is how long a request may wait for slots before it is refused: a job that ends, or a TaskManager that
	// restarts, has given them back by then. What could never fit is refused at once. Where a TaskManager may come, nothing is
	// refused: the JobManager is told why it waits.
	waitLimit = 10 * time.Second
)

// settleAfter is how long the TaskManagers have to be the same before jobs are spread anew: hosts that are started or upgraded one
// after the other are there by then.
const settleAfter = 30 * time.Second

// explainAfter is how long a request waits before a reason is given: TaskManagers that all start at once are there by then.
const explainAfter = 3 * time.Second

// slots is the slot table.
type slots struct {
	managers  table
	grants    map[string]grant // by job uid
	closed    map[string]bool  // names of TaskManagers that are told to end
	waiting   []request
	fixed     bool        // no TaskManager comes that is not there from the beginning
	apart     bool        // the JobManager is in another process
	jobs      string      // endpoint of the JobManager
	outlook   string      // what those who wait for slots may do, or expect
	recruit   taskManager // what TaskManagers are like that are started as demand is
	coming    bool        // some of those are on their way
	recruits  int         // how many of those are on their way, or may be started
	settle    time.Duration
	changed   time.Time // when a TaskManager came or went last, or jobs were told to leave some
	stepped   time.Time // when the last event was applied
	explained time.Time // when it was last looked at why requests wait

	yieldable  map[string]*yieldable     // by job uid
	conditions map[string]wire.Condition // the best of each dependency that fails somewhere

	spares          map[string]wire.Spares // by job uid, as last sent
	standbyJobs     map[string]bool        // uids of the grants that need standbys
	missingStandbys int
	stranded        []wire.Request // the slots that jobs lack in order to leave hosts with faults
	began           time.Time      // of the first event under this leader
}

type taskManager struct {
	slots     int
	ceiling   int            // while it has no memory for more tasks, how many it may have; otherwise 0
	busy      bool           // its tasks use nearly all of its cores
	tasks     map[string]int // that hold some, by slot group
	running   int            // tasks, as it says itself: more than hold slots here until a takeover has found them
	groups    []string       // slot groups of those
	address   string
	labels    functions.Labels
	apart     []string // TaskManagers that it cannot reach
	unreached []string // keys of the dependencies for which it is suspected
	shaky     []string // keys of those that fail its checks or are recovering
	seen      time.Time
	away      bool // it listens to another JobManager, or cannot be reached from here, and gets no task
	// resources are what it offers, and reserved what the tasks need that hold its slots.
	resources, reserved functions.Resources
	hired               bool // of the fleet: it is stopped when it is empty
	closed              bool // it is told to end, and gets no task
	way                 *way // it is kept for a job; nil: for none

	health
	spare    wire.SpareOffer
	standbys int // free slots that standbys use
}

// used is how many of its slots are held.
func (m *taskManager) used() (n int) {
	for _, tasks := range m.tasks {
		n += tasks
	}
	return n
}

// takes says that a job may have tasks there: it has the labels, and no other slot group has tasks there. One without tasks belongs to
// nobody.
func (m *taskManager) takes(p *functions.Placement) bool {
	group := p.Group()
	if !m.labels.Have(p.Labels) || m.way != nil && m.way.group != group {
		return false
	}
	for other := range m.tasks {
		if other != group {
			return false
		}
	}
	return !slices.ContainsFunc(m.groups, func(other string) bool { return other != group })
}

// free is how many tasks it can be given: one that is about to end, or away, offers none, and one may be overfilled by what it holds.
func (m *taskManager) free() int {
	if m.closed || m.away {
		return 0
	}
	return max(0, min(m.slots, cmp.Or(m.ceiling, m.slots))-m.used())
}

// freeFor is how many tasks of a job it can be given, by slots, cores and memory.
func (m *taskManager) freeFor(p *functions.Placement) int {
	byCores, byMemory := m.unreserved().Fit(p.PerTask)
	return min(m.free(), byCores, byMemory)
}

func (m *taskManager) unreserved() functions.Resources { return m.resources.Plus(-1, m.reserved) }

// suits says that a task of a job could be there if nothing else were.
func (m *taskManager) suits(p *functions.Placement) bool {
	byCores, byMemory := m.resources.Fit(p.PerTask)
	return m.labels.Have(p.Labels) && min(byCores, byMemory) > 0
}

type grant struct {
	attempt      uint64
	places       []string // per task
	placement    functions.Placement
	clusters     []string                     // keys of its dependencies; see needs
	destinations map[string]functions.Cluster // nil if its JobManager cannot receive wire.Unfit
	needs        wire.SpareNeeds
	kept         keeping   // for the next attempt beside these
	spread       time.Time // when it was looked at last
	woken        time.Time // when it was granted, if the job scales to zero
}

type request struct {
	wire.Request
	since  time.Time
	asked  time.Time     // when others were asked last to make way
	told   string        // why it waits, as the JobManager knows
	outage string        // a dependency of the job that no TaskManager reaches
	ahead  *wire.Reserve // nil: it is of an attempt that has none
}

// action is a message to send.
type action struct {
	to      string
	message wire.Message
}

func newSlots(fixed bool, jobs string) *slots {
	return &slots{
		fixed: fixed, jobs: jobs, outlook: byHand, settle: settleAfter, managers: table{}, closed: map[string]bool{}, grants: map[string]grant{},
		spares: map[string]wire.Spares{}, standbyJobs: map[string]bool{}, yieldable: map[string]*yieldable{},
	}
}

// step applies one event: a message from a role, or nil for the passing of time.
func (s *slots) step(now time.Time, from string, message wire.Message) []action {
	s.wake(now)
	var actions []action
	switch m := message.(type) {
	case *wire.Offer:
		known := s.manager(from, now)
		known.slots, known.running, known.groups, known.address, known.labels, known.seen = m.Slots, m.Running, m.Groups, m.Address, m.Labels, now
		known.resources, known.spare, known.busy, known.ceiling = m.Resources, m.Spare, m.Busy, 0
		if m.Full { // a job may still restart here, or replace one that has yielded
			known.ceiling = max(known.used(), 1)
		}
		known.away = m.Leader != "" && m.Leader != s.jobs
		known.offered(m)
		if s.fixed { // every job has its tasks here, whatever its slot group
			known.groups = nil
		}
	case *wire.Gone:
		if m := s.managers[from]; s.apart && m != nil { // the JobManager has a connection of its own, and tasks may run on
			m.away = true
			break
		}
		actions = append(actions, s.gone(now, from)...)
	case *wire.Request:
		if held, ok := s.grants[m.Job]; ok && held.attempt == m.Attempt.Attempt && !slices.Contains(held.places, "") { // it was asked twice
			return []action{{to: s.jobs, message: &wire.Grant{Attempt: m.Attempt, Places: s.located(held.places)}}}
		}
		s.enqueue(now, m)
	case *wire.Reserve:
		switch {
		case m.Evade:
			actions = s.evade(m)
		case m.Move:
			actions = s.move(m)
		default:
			s.reserve(now, m)
		}
	case *wire.Hold:
		s.hold(now, m)
	case *wire.Survey:
		actions = append(actions, action{to: s.jobs, message: s.answer(m)})
	case *wire.Release:
		s.dismiss(m.Attempt)
	case *wire.Yieldable:
		s.noteYieldable(now, m)
	}
	return append(actions, s.decide(now, message)...)
}

// decide follows each event. Only a tick or a heartbeat visits every job.
func (s *slots) decide(now time.Time, message wire.Message) []action {
	s.closeWays(func(w *way) bool {
		return !slices.ContainsFunc(s.waiting, func(r request) bool { return r.Job == w.job })
	})
	actions := s.expire(now)
	s.conditions = s.managers.judge(now)
	if message == nil && (!s.fixed || len(s.conditions) > 0) { // a single server must also notice the end of an outage
		actions = append(actions, s.assess(now, s.conditions)...)
	}
	actions = slices.Concat(actions, s.place(now), s.reclaim(now))
	_, heartbeat := message.(*wire.Offer)
	if (!heartbeat || len(actions) > 0) && !s.registering(now) {
		actions = append(actions, s.assignSpares(message == nil, actions)...)
	}
	return append(actions, s.rebalance(now, message == nil || heartbeat)...)
}

// wake leaves out of everybody's silence what this process has stood still itself, for time passes in ticks while it runs: what others
// have sent meanwhile is still to be read.
func (s *slots) wake(now time.Time) {
	if pause := now.Sub(s.stepped) - tick; pause > 0 {
		for _, m := range s.managers {
			m.seen = m.seen.Add(pause)
		}
	}
	if s.stepped = now; s.began.IsZero() {
		s.began = now
	}
}

// rebalance finds jobs that would be spread better, when the TaskManagers have settled and nobody waits for slots, since a move takes a
// job's tasks down for a moment. A job that cannot move is told again later.
func (s *slots) rebalance(now time.Time, everyJob bool) []action {
	switch {
	case s.fixed || now.Sub(s.changed) < s.settle:
		return nil
	case len(s.waiting) > 0 && s.coming:
		return nil
	case len(s.waiting) > 0:
		return s.makeWay(now)
	case !everyJob:
		return nil
	}
	var actions []action
	for _, job := range slices.Sorted(maps.Keys(s.grants)) {
		held := s.grants[job]
		if now.Sub(held.spread) < s.settle {
			continue
		}
		held.spread = now
		s.grants[job] = held
		if s.uneven(&held) {
			actions = append(actions, action{to: s.jobs, message: &wire.Rebalance{
				Attempt: wire.Attempt{Job: job, Attempt: held.attempt}, Why: "rebalancing tasks onto new TaskManagers",
			}})
		}
	}
	return actions
}

// uneven says that a job would be better spread if its slots were given anew. TaskManagers of the fleet that are empty are left to be
// stopped, unless the job is on a busy one.
func (s *slots) uneven(held *grant) bool {
	p := &held.placement
	if p.Strategy == functions.PackTasks || slices.Contains(held.places, "") { // of one that is gone
		return false
	}
	without := s.managers.cautious()
	if !slices.ContainsFunc(held.places, s.managers.isBusy) {
		maps.DeleteFunc(without, func(_ string, m *taskManager) bool { return m.hired && m.used() == 0 })
	}
	without.leave(held.places, p)
	places := without.preferring(held.clusters, len(held.places), p).choose(len(held.places), p, held.places)
	return places != nil && slices.Compare(s.managers.crowding(places, p.SpreadOver), s.managers.crowding(held.places, p.SpreadOver)) < 0
}

// manager is a TaskManager's row, which is made when there is none.
func (s *slots) manager(name string, now time.Time) *taskManager {
	m := s.managers[name]
	if m == nil {
		m = &taskManager{tasks: map[string]int{}, seen: now, closed: s.closed[name]}
		s.managers[name], s.changed = m, now
	}
	return m
}

// close has a TaskManager get no task, also when it only comes later; or lets it have some again.
func (s *slots) close(name string, closed bool) {
	if s.closed[name] = closed; !closed {
		delete(s.closed, name)
	}
	if m := s.managers[name]; m != nil {
		m.closed = closed
	}
}

// hold enters slots that an attempt has already. A TaskManager that has not offered any yet has as long for it as one may be
// silent.
func (s *slots) hold(now time.Time, m *wire.Hold) {
	s.release(m.Job, m.Attempt.Attempt)
	held := grant{attempt: m.Attempt.Attempt, placement: m.Placement, clusters: needs(m.Job, m.Clusters), destinations: m.Destinations, needs: m.Spares}
	for _, place := range m.Places {
		if s.managers[place.Endpoint] == nil {
			s.manager(place.Endpoint, now).away = s.apart // until it comes itself
		}
		held.places = append(held.places, place.Endpoint)
	}
	s.admit(m.Job, held)
}

// admit enters a job's slots.
func (s *slots) admit(job string, held grant) {
	s.managers.take(held.places, &held.placement)
	s.grants[job] = held
	if held.needs.Standby > 0 {
		s.standbyJobs[job] = true
	}
}

// release frees a job's slots unless a later attempt holds them, and says whether it did.
func (s *slots) release(job string, attempt uint64) bool {
	held, ok := s.grants[job]
	if !ok || held.attempt > attempt {
		return false
	}
	s.managers.leave(held.places, &held.placement)
	s.managers.keep(-1, &held.kept)
	delete(s.grants, job)
	delete(s.yieldable, job)
	delete(s.standbyJobs, job)
	return true
}

// expire finds out who is lost because it is silent. One in this process can only be held up, once it has offered its slots.
func (s *slots) expire(now time.Time) []action {
	limit := lostAfter
	if s.apart { // its connection with this process may be what is lost, which is known before then
		limit *= 2
	}
	var actions []action
	for name, m := range s.managers {
		inside, cut := s.fixed && m.slots > 0, s.apart && m.away
		if inside || now.Sub(m.seen) <= limit || cut && m.used() > 0 { // what jobs hold there is not free when it comes back
			continue
		}
		if lost := s.gone(now, name); !cut {
			actions = append(actions, lost...)
		}
	}
	return actions
}

// answer tells of every TaskManager, and where tasks of a job would come to.
func (s *slots) answer(m *wire.Survey) *wire.Surveyed {
	answer := &wire.Surveyed{ID: m.ID, TaskManagers: s.survey()}
	if m.Tasks > 0 {
		answer.Places, answer.Short = s.foresee(m)
	}
	return answer
}

// survey tells of every TaskManager.
func (s *slots) survey() []wire.TaskManager {
	jobs := map[string][]string{} // by TaskManager
	for _, job := range slices.Sorted(maps.Keys(s.grants)) {
		for _, name := range slices.Compact(slices.Sorted(slices.Values(s.grants[job].places))) {
			jobs[name] = append(jobs[name], job)
		}
	}
	all := make([]wire.TaskManager, 0, len(s.managers))
	for _, name := range slices.Sorted(maps.Keys(s.managers)) {
		m := s.managers[name]
		all = append(all, wire.TaskManager{
			Name: name, Address: m.address, Labels: m.labels, Slots: m.slots, Used: m.used(), Resources: m.resources, Reserved: m.reserved, Jobs: jobs[name], Standbys: m.standbys,
			SlotGroup: strings.Join(slices.Sorted(maps.Keys(m.tasks)), ","), // several only while a takeover finds jobs
			Faults:    m.verdict.Faults, Warning: cmp.Or(m.report, &wire.Health{}).Warning,
		})
	}
	return all
}

// gone takes a TaskManager out of the table.
func (s *slots) gone(now time.Time, name string) []action {
	if s.managers[name] == nil {
		return nil
	}
	delete(s.managers, name)
	s.changed = now
	s.vacate(name)
	return []action{{to: s.jobs, message: &wire.Lost{TaskManager: name}}}
}

// located says where TaskManagers are reached.
func (s *slots) located(names []string) []wire.Place {
	places := make([]wire.Place, len(names))
	for i, name := range names {
		places[i] = wire.Place{Endpoint: name, Address: s.managers[name].address}
	}
	return places
}

// vacate takes a TaskManager that is gone out of all grants: when it comes back it starts with free slots.
func (s *slots) vacate(name string) {
	for _, g := range s.grants {
		delete(g.kept.resources, name)
		for _, places := range [][]string{g.places, g.kept.places} {
			for i := range places {
				if places[i] == name {
					places[i] = ""
				}
			}
		}
	}
}
