package resourcemanager

import (
	"cmp"
	"maps"
	"math"
	"path"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// confirmAfter is how long a TaskManager must fail a check that another passes before it loses
	// tasks. After a common outage, all hosts pass again within that time.
	confirmAfter = 5 * time.Second
	// witnessLifetime is how long the passed checks of a silent TaskManager count.
	witnessLifetime = 2 * tick
)

// health is what the ResourceManager knows about the dependencies of one TaskManager.
//
// A failed check says nothing about a host until another host, the witness, does better with the
// same dependency. If none does, the dependency itself is down, and nothing moves. Idle TaskManagers
// are asked to check a dependency only while some host fails it.
//
//	failing    all TaskManagers that could run an affected job are asked to check it
//	suspected  there is a witness; new attempts of those jobs avoid the host
//	confirmed  for confirmAfter; their tasks leave if there is room, and the fault is reported
//
// A connection between two TaskManagers needs no witness, because both reach the ResourceManager.
// One of the two is then left out; see table.company. Nor does a job that has failed to start or
// stalled on a host, because trying the next host is the only test.
type health struct {
	report    *wire.Health         // nil for a release that makes no checks
	failing   []wire.Check         // those of report that are not wire.Working
	suspected map[string]time.Time // since when, by key
	verdict   wire.Verdict         // as last sent
}

// offered records a TaskManager's health report. An older release reports only these lists.
func (m *taskManager) offered(o *wire.Offer) {
	m.report, m.failing, m.apart, m.unreached, m.shaky = o.Health, nil, o.Apart, o.Unreached, o.Shaky
	if o.Health == nil {
		return
	}
	m.apart, m.unreached, m.shaky = nil, nil, nil
	for _, c := range o.Health.Checks {
		if c.Condition != wire.Working {
			m.failing = append(m.failing, c)
		}
		if c.Condition != wire.Working || c.Recovering {
			m.shaky = append(m.shaky, c.Key)
		}
	}
}

// needs returns the keys of the dependencies of a job, other than those that all jobs have.
func needs(uid string, clusters []string) []string {
	keys := append(slices.Clip(clusters), wire.JobDependency(uid))
	for _, cluster := range clusters {
		keys = append(keys, wire.LoginDependency(uid, cluster))
	}
	return keys
}

func needed(key string, by []string) bool { return wire.NeededByAll(key) || slices.Contains(by, key) }

// misses reports whether the TaskManager is suspected for one of a job's dependencies.
func (m *taskManager) misses(needs []string) bool {
	return slices.ContainsFunc(m.unreached, func(key string) bool { return needed(key, needs) })
}

// reaching returns the TaskManagers that miss none of a job's dependencies.
func (t table) reaching(needs []string) table {
	for _, m := range t {
		if m.misses(needs) {
			return t.where(func(m *taskManager) bool { return !m.misses(needs) })
		}
	}
	return t
}

// preferring is reaching, as far as that leaves room for the tasks. A host on which only the job's
// start has failed is tried again before one with a fault, and the earliest failure first.
func (t table) preferring(needs []string, tasks int, p *functions.Placement) table {
	some := t.reaching(needs)
	if len(some) == len(t) {
		return t
	}
	avoided := slices.Sorted(maps.Keys(t.where(func(m *taskManager) bool { return m.misses(needs) })))
	rank := func(name string) (latest int64) {
		for _, key := range t[name].unreached {
			if needed(key, needs) && !wire.IsJobDependency(key) {
				return math.MaxInt64
			} else if needed(key, needs) {
				latest = t[name].suspected[key].UnixNano()
			}
		}
		return latest
	}
	slices.SortStableFunc(avoided, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
	for i, name := range avoided {
		if (i == 0 || rank(name) > rank(avoided[i-1])) && some.company().roomFor(p) >= tasks {
			break
		}
		some[name] = t[name]
	}
	return some
}

// peers returns the names of the TaskManagers, by the keys of the connections to them.
func (t table) peers() map[string]string {
	peers := make(map[string]string, len(t))
	for name, m := range t {
		peers[wire.PeerDependency(wire.Place{Endpoint: name, Address: m.address})] = name
	}
	return peers
}

// best returns the best condition that any TaskManager reports for each failing dependency.
func (t table) best(now time.Time) map[string]wire.Condition {
	best := map[string]wire.Condition{}
	for _, m := range t {
		for _, c := range m.failing {
			best[c.Key] = wire.Down
		}
	}
	for _, m := range t {
		if len(best) == 0 || m.report == nil || m.away || now.Sub(m.seen) > witnessLifetime {
			continue
		}
		for _, c := range m.report.Checks {
			if known, failing := best[c.Key]; failing {
				best[c.Key] = min(known, c.Condition)
			}
		}
	}
	return best
}

// judge compares the TaskManagers' checks. It returns the best condition of each failing dependency.
func (t table) judge(now time.Time) map[string]wire.Condition {
	best := t.best(now)
	var peers map[string]string
	if len(best) > 0 {
		peers = t.peers()
	}
	for _, m := range t {
		if m.report == nil || len(m.failing)+len(m.suspected) == 0 {
			continue
		}
		before := m.suspected
		m.suspected, m.apart, m.unreached = map[string]time.Time{}, nil, nil
		for _, c := range m.failing {
			since := cmp.Or(before[c.Key], now)
			switch {
			case peers[c.Key] != "":
				m.apart = append(m.apart, peers[c.Key])
			case !wire.IsJobDependency(c.Key) && (best[c.Key] >= c.Condition || c.Condition == wire.Degraded && !t.steady(c.Key)):
				continue
			case wire.IsJobDependency(c.Key) || now.Sub(since) >= confirmAfter || t.steady(c.Key):
				m.unreached = append(m.unreached, c.Key)
			}
			m.suspected[c.Key] = since
		}
	}
	return best
}

// steady reports whether some TaskManager passes a check and has not failed it recently. Otherwise a
// common outage may just be ending.
func (t table) steady(key string) bool {
	passes := func(c wire.Check) bool { return c.Key == key && c.Condition == wire.Working && !c.Recovering }
	for _, m := range t {
		if m.report != nil && slices.ContainsFunc(m.report.Checks, passes) {
			return true
		}
	}
	return false
}

// confirmed returns the failed checks for which the TaskManager has been suspected long enough.
func (m *taskManager) confirmed(now time.Time) (checks []wire.Check) {
	for _, c := range m.failing {
		stall := wire.IsJobDependency(c.Key) && c.Condition == wire.Down // the TaskManager has waited already
		if since, suspected := m.suspected[c.Key]; suspected && (now.Sub(since) >= confirmAfter || stall && now.Sub(since) >= witnessLifetime) {
			checks = append(checks, c)
		}
	}
	return checks
}

// faults returns the confirmed checks by the TaskManager that they count against. A broken connection
// counts against the end that placement leaves out.
func (t table) faults(now time.Time) map[string][]wire.Check {
	faults := map[string][]wire.Check{}
	var peers map[string]string
	var company table
	for _, name := range slices.Sorted(maps.Keys(t)) {
		for _, c := range t[name].confirmed(now) {
			if peers == nil {
				peers, company = t.peers(), t.company()
			}
			if peer := peers[c.Key]; peer != "" && company[name] != nil {
				c.Key = wire.PeerDependency(wire.Place{Endpoint: name, Address: t[name].address})
				faults[peer] = append(faults[peer], c)
			} else {
				faults[name] = append(faults[name], c)
			}
		}
	}
	return faults
}

// assess runs once per tick, after judge. It sends the verdicts, and tells the
// JobManager which attempts should move.
func (s *slots) assess(now time.Time, best map[string]wire.Condition) (actions []action) {
	faults, peers := s.managers.faults(now), s.managers.peers()
	for _, name := range slices.Sorted(maps.Keys(s.managers)) {
		m := s.managers[name]
		if m.report == nil {
			continue
		}
		verdict := wire.Verdict{Check: s.toCheck(m, best, peers)}
		for _, c := range faults[name] {
			// A job that starts nowhere says nothing about a host.
			if !c.Fault.JobOnly || best[c.Key] < c.Condition {
				verdict.Faults = append(verdict.Faults, c.Fault)
			}
		}
		if len(verdict.Faults)+len(verdict.Check)+len(m.verdict.Faults)+len(m.verdict.Check) > 0 {
			actions = append(actions, action{to: name, message: &verdict})
		}
		m.verdict = verdict
	}
	s.stranded = nil
	if len(faults) == 0 {
		return actions
	}
	for _, uid := range slices.Sorted(maps.Keys(s.grants)) {
		if unfit := s.unfit(uid, faults, peers); unfit != nil {
			actions = append(actions, action{to: s.jobs, message: unfit})
		}
	}
	return actions
}

// toCheck returns the failing dependencies that a TaskManager should check: as a witness, or to find
// out when its own fault has ended. A job's destination goes only to hosts that could run the job.
func (s *slots) toCheck(m *taskManager, failing map[string]wire.Condition, peers map[string]string) (all []wire.Dependency) {
	keys := slices.Concat(slices.Collect(maps.Keys(failing)), m.shaky)
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if peer := peers[key]; peer != "" {
			if slices.Contains(m.shaky, key) {
				all = append(all, wire.Dependency{Key: key, Peer: &wire.Place{Endpoint: peer, Address: s.managers[peer].address}})
			}
		} else if d, ok := s.dependency(key, m); ok {
			all = append(all, d)
		}
	}
	return all
}

// dependency describes a dependency, if a job needs it that the TaskManager could run.
func (s *slots) dependency(key string, m *taskManager) (wire.Dependency, bool) {
	if wire.NeededByAll(key) {
		return wire.Dependency{Key: key}, true
	}
	among := func(destinations map[string]functions.Cluster) wire.Dependency {
		if cluster, ok := destinations[path.Base(key)]; ok {
			return wire.Dependency{Key: key, Cluster: &cluster, Login: key != path.Base(key)}
		}
		return wire.Dependency{Key: key}
	}
	for _, held := range s.grants {
		if slices.Contains(held.clusters, key) && m.takes(&held.placement) {
			return among(held.destinations), true
		}
	}
	for i := range s.waiting { // it may be waiting for the end of this outage
		if r := &s.waiting[i]; slices.Contains(r.Clusters, key) && m.takes(&r.Placement) {
			return among(r.Destinations), true
		}
	}
	return wire.Dependency{}, false
}

// unfit returns the message for a job that has tasks on a host with a fault and fits elsewhere, or nil.
// It adds a job that does not fit to s.stranded.
func (s *slots) unfit(uid string, faults map[string][]wire.Check, peers map[string]string) *wire.Unfit {
	held := s.grants[uid]
	for _, name := range held.places {
		for _, c := range faults[name] {
			affected := needed(c.Key, held.clusters) || peers[c.Key] != "" && slices.Contains(held.places, peers[c.Key])
			if !affected || held.destinations == nil || wire.IsJobDependency(c.Key) && !s.managers.stallsAlone(c, held.places) {
				continue
			}
			if short := len(held.places) - s.refuge(&held).roomFor(&held.placement); short > 0 {
				s.stranded = append(s.stranded, wire.Request{Tasks: short, Placement: held.placement})
				return nil
			}
			return &wire.Unfit{Attempt: wire.Attempt{Job: uid, Attempt: held.attempt}, TaskManager: name, Cause: c.Fault.Cause}
		}
	}
	return nil
}

// stallsAlone reports whether a job's check means that it is stalled, and that this is not
// true of all its several hosts.
func (t table) stallsAlone(c wire.Check, places []string) bool {
	stalled := func(other wire.Check) bool { return other.Key == c.Key && other.Condition == wire.Down }
	several := slices.ContainsFunc(places, func(name string) bool { return name != places[0] })
	return stalled(c) && (!several || slices.ContainsFunc(places, func(name string) bool {
		return t[name] == nil || !slices.ContainsFunc(t[name].failing, stalled)
	}))
}

// forStranded adds the TaskManagers to d that one job needs in order to leave a host with a fault.
// Further jobs are considered after those have registered.
func (f *fleet) forStranded(s *slots, d *demand, vacant int) {
	for _, r := range s.stranded {
		next := f.recruit()
		if d.jobs > 0 || f.count(coming) > 0 || !next.suits(&r.Placement) {
			continue
		}
		if n := filled(r.Tasks, next.freeFor(&r.Placement)); n <= vacant {
			d.jobs, d.waits = n, true
		}
	}
}

// refuge returns the TaskManagers to which a job can move to escape a fault.
func (s *slots) refuge(held *grant) table {
	return s.without(held).reaching(held.clusters).company()
}

// cautious returns a copy of the table for moves that are not necessary. It also avoids dependencies
// that no host passes, and those that have only just recovered.
func (t table) cautious() table {
	all, peers := t.copied(), t.peers()
	for _, m := range all {
		m.unreached, m.apart = m.shaky, slices.Clip(m.apart)
		for _, key := range m.shaky {
			if peers[key] != "" {
				m.apart = append(m.apart, peers[key])
			}
		}
	}
	return all
}
