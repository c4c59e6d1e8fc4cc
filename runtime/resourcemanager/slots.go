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
	// lostAfter is the heartbeat timeout: 5 heartbeats, so that a brief pause is not a failure.
	lostAfter = 5 * time.Second
	// waitLimit is how long a request waits before it is refused. By then, a stopping job or a
	// restarting TaskManager has released its slots. A request that can never fit is refused at
	// once. If TaskManagers can still join, none is refused, and the JobManager is told why.
	waitLimit = 10 * time.Second
)

// settleAfter is how long membership must be stable before jobs are rebalanced. It covers a rolling
// start or upgrade of hosts.
const settleAfter = 30 * time.Second

// explainAfter is how long a request waits before a reason is reported. TaskManagers that start
// together have registered by then.
const explainAfter = 3 * time.Second

// slots is the slot table.
type slots struct {
	managers  table
	grants    map[string]grant // by job uid
	closed    map[string]bool  // names of TaskManagers that are being stopped
	waiting   []request
	displaced map[string]*wire.Evicted // by TaskManager; see noteDisplaced
	fixed     bool                     // see Config.Fixed
	apart     bool                     // the JobManager is in another process
	jobs      string                   // endpoint of the JobManager
	outlook   string                   // status or advice for jobs that wait for slots
	recruit   taskManager              // the expected entry of a new fleet TaskManager
	coming    bool                     // fleet TaskManagers are starting
	recruits  int                      // how many are starting or may still be started
	settle    time.Duration
	changed   time.Time // last membership change, or last eviction by makeWay
	stepped   time.Time // when the last event was applied
	explained time.Time // when explain last ran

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
	full      bool           // see wire.Offer
	busy      bool           // its tasks use nearly all of its cores
	tasks     map[string]int // held slots, by slot group
	running   int            // self-reported tasks; exceeds held slots until a takeover finds them
	groups    []string       // slot groups of those tasks
	address   string
	labels    functions.Labels
	apart     []string // TaskManagers that it cannot reach
	unreached []string // keys of the dependencies for which it is suspected
	shaky     []string // keys of those that fail its checks or are recovering
	seen      time.Time
	away      bool // unreachable, or follows another JobManager; gets no tasks
	// resources is what it offers, and reserved is what the tasks in its slots have requested.
	resources, reserved functions.Resources
	hired               bool // belongs to the fleet, which stops it when idle
	closed              bool // being stopped; gets no tasks
	way                 *way // the job for which it is set aside, or nil

	health
	departure
	spare    wire.SpareOffer
	standbys int // free slots that standbys use
}

func (m *taskManager) used() (n int) {
	for _, tasks := range m.tasks {
		n += tasks
	}
	return n
}

// takes reports whether a job may run here: the labels match, and no other slot group uses the
// TaskManager. An empty TaskManager belongs to no group.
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

// free returns the number of available slots: 0 if it is closed, away or overcommitted.
func (m *taskManager) free() int {
	if m.closed || m.away {
		return 0
	}
	return max(0, min(m.slots, cmp.Or(m.ceiling, m.slots))-m.used())
}

// freeFor returns how many tasks of a job fit, by slots, cores and memory.
func (m *taskManager) freeFor(p *functions.Placement) int {
	byCores, byMemory := m.unreserved().Fit(p.PerTask)
	return min(m.free(), byCores, byMemory)
}

func (m *taskManager) unreserved() functions.Resources { return m.resources.Plus(-1, m.reserved) }

// suits reports whether a task of a job would fit if the TaskManager were empty.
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
	kept         keeping   // additional reservation for the next attempt
	spread       time.Time // when rebalance last checked it
	apartUntil   time.Time // see wire.Request.Apart
	woken        time.Time // when it was granted, if the job scales to zero
}

type request struct {
	wire.Request
	since  time.Time
	asked  time.Time     // when makeWay last considered it
	told   string        // the reason last sent to the JobManager
	outage string        // a dependency of the job that no TaskManager reaches
	ahead  *wire.Reserve // nil unless this is a reservation for a running job
}

type action struct {
	to      string
	message wire.Message
}

func newSlots(fixed bool, jobs string) *slots {
	return &slots{
		fixed: fixed, jobs: jobs, outlook: byHand, settle: settleAfter, managers: table{}, closed: map[string]bool{}, grants: map[string]grant{},
		spares: map[string]wire.Spares{}, standbyJobs: map[string]bool{}, yieldable: map[string]*yieldable{}, displaced: map[string]*wire.Evicted{},
	}
}

// step applies one event: a message from a role, or nil for a tick.
func (s *slots) step(now time.Time, from string, message wire.Message) []action {
	s.wake(now)
	var actions []action
	switch m := message.(type) {
	case *wire.Offer:
		known := s.manager(from, now)
		known.slots, known.running, known.groups, known.address, known.labels, known.seen = m.Slots, m.Running, m.Groups, m.Address, m.Labels, now
		known.resources, known.spare, known.busy, known.ceiling = m.Resources, m.Spare, m.Busy, 0
		known.full = m.Full
		if m.Full && (!m.Fits || s.hasSubstitute(known)) { // a job may still restart, or replace one that has yielded
			known.ceiling = max(known.used(), 1)
		}
		known.away = m.Leader != "" && m.Leader != s.jobs
		known.offered(m)
		known.departure = departure{departing: m.Departing, asked: m.Departing}
		if m.Departing {
			s.noteDisplaced(from)
		} else {
			delete(s.displaced, from)
		}
		if s.fixed { // every job has its tasks here, whatever its slot group
			known.groups = nil
		}
	case *wire.Gone:
		s.noteDisplaced(from)
		if m := s.managers[from]; s.apart && m != nil { // tasks may still run: the JobManager has its own connection
			m.away = true
			break
		}
		actions = append(actions, s.gone(now, from)...)
	case *wire.Request:
		// A duplicate request gets the same grant.
		if held, ok := s.grants[m.Job]; ok && held.attempt == m.Attempt.Attempt && !slices.Contains(held.places, "") {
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

// hasSubstitute reports whether another TaskManager, or a new one, can take the tasks of a full one.
func (s *slots) hasSubstitute(full *taskManager) bool {
	for _, m := range s.managers {
		if !m.full && m.free() > 0 && m.labels.Have(full.labels) && (len(m.groups) == 0 || slices.Equal(m.groups, full.groups)) {
			return true
		}
	}
	return s.recruits > 0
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

// wake excludes a pause of this process, seen as a gap longer than a tick, from the heartbeat
// timeouts. Heartbeats that were sent during the pause have not been read yet.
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

// rebalance finds jobs that could be spread more evenly. A move briefly stops a job, so it waits
// until membership is stable and no request is queued. A job that cannot move is asked again later.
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
		if now.Sub(held.spread) < s.settle || now.Before(held.apartUntil) {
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

// uneven reports whether placing a job again would spread it better. It ignores empty fleet
// TaskManagers, so that they can be stopped, unless the job is on a busy one.
func (s *slots) uneven(held *grant) bool {
	p := &held.placement
	if p.Strategy == functions.PackTasks || slices.Contains(held.places, "") { // "" is a lost TaskManager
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

// manager returns a TaskManager's entry, creating it if needed.
func (s *slots) manager(name string, now time.Time) *taskManager {
	m := s.managers[name]
	if m == nil {
		m = &taskManager{tasks: map[string]int{}, seen: now, closed: s.closed[name]}
		s.managers[name], s.changed = m, now
	}
	return m
}

// close sets whether a TaskManager is barred from new tasks, even if it registers later.
func (s *slots) close(name string, closed bool) {
	if s.closed[name] = closed; !closed {
		delete(s.closed, name)
	}
	if m := s.managers[name]; m != nil {
		m.closed = closed
	}
}

// hold records slots that an attempt already has. A TaskManager that has not registered yet gets
// the heartbeat timeout to do so.
func (s *slots) hold(now time.Time, m *wire.Hold) {
	s.release(m.Job, m.Attempt.Attempt)
	held := grant{attempt: m.Attempt.Attempt, placement: m.Placement, clusters: needs(m.Job, m.Clusters), destinations: m.Destinations, needs: m.Spares}
	for _, place := range m.Places {
		if s.managers[place.Endpoint] == nil {
			s.manager(place.Endpoint, now).away = s.apart // until it registers
		}
		held.places = append(held.places, place.Endpoint)
	}
	s.admit(m.Job, held)
}

func (s *slots) admit(job string, held grant) {
	s.managers.take(held.places, &held.placement)
	s.grants[job] = held
	if held.needs.Standby > 0 {
		s.standbyJobs[job] = true
	}
}

// release frees a job's slots unless a later attempt holds them, and reports whether it did.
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

// expire removes TaskManagers whose heartbeats have timed out. An in-process TaskManager that has
// registered can only be delayed, so it never expires.
func (s *slots) expire(now time.Time) []action {
	limit := lostAfter
	if s.apart { // only its connection to this process may be broken; allow time to detect that
		limit *= 2
	}
	var actions []action
	for name, m := range s.managers {
		inside, cut := s.fixed && m.slots > 0, s.apart && m.away
		if inside || now.Sub(m.seen) <= limit || cut && m.used() > 0 { // its slots stay held in case it returns
			continue
		}
		if lost := s.gone(now, name); !cut {
			actions = append(actions, lost...)
		}
	}
	return actions
}

// answer lists the TaskManagers and, if asked, where a job's tasks would be placed.
func (s *slots) answer(m *wire.Survey) *wire.Surveyed {
	answer := &wire.Surveyed{ID: m.ID, TaskManagers: s.survey()}
	if m.Tasks > 0 {
		answer.Places, answer.Short = s.foresee(m)
	}
	return answer
}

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

func (s *slots) gone(now time.Time, name string) []action {
	if s.managers[name] == nil {
		return nil
	}
	s.noteDisplaced(name)
	delete(s.managers, name)
	s.changed = now
	s.vacate(name)
	return []action{{to: s.jobs, message: &wire.Lost{TaskManager: name}}}
}

func (s *slots) located(names []string) []wire.Place {
	places := make([]wire.Place, len(names))
	for i, name := range names {
		places[i] = wire.Place{Endpoint: name, Address: s.managers[name].address}
	}
	return places
}

// vacate removes a lost TaskManager from all grants, so that its slots are free if it returns.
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
