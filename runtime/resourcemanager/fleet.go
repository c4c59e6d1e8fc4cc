package resourcemanager

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// demandAfter is how long a request waits before TaskManagers are started for it, so that a
	// restarting job can reuse the slots that it releases.
	demandAfter = time.Second
	// registerLimit is how long a TaskManager may take to register. It doubles with each failure,
	// up to maxRegisterLimit, because a platform may have to provision a machine. A deposed
	// JobManager finds out much sooner, so it never stops one that registered with its successor.
	registerLimit    = 30 * time.Second
	maxRegisterLimit = 15 * time.Minute
	// retryPause is the backoff after a failed start. It doubles up to maxRetryPause.
	retryPause    = time.Second
	maxRetryPause = time.Minute
	// steadyAfter is the uptime that resets the backoff. Tasks that crash a host do so in seconds.
	steadyAfter = time.Minute
	// leaveLimit is how long a TaskManager may keep running after a stop before it is put back in
	// service: twice the time that it has to hand over its tasks.
	leaveLimit = time.Minute
)

// fleet decides which TaskManagers to start and stop. It reads the slot table, and closes the
// TaskManagers that are stopping to new tasks.
type fleet struct {
	Fleet
	hired    map[string]*hired
	began    time.Time
	stepped  time.Time            // time of the last step
	failures int                  // since a TaskManager last proved stable
	failed   time.Time            // time of the last failure
	resume   time.Time            // end of the backoff; nothing is started earlier
	spoilt   map[string]time.Time // when a name last failed; other names are tried first
	left     map[string]time.Time // when each name's TaskManager was last seen
	astray   map[string]bool      // disappeared, or the driver failed; these may still be running
	trouble  string               // why the last start failed; cleared by a registration
	latest   functions.Resources  // of the TaskManager that registered last
	doubt    time.Duration        // how long new TaskManagers are expected to have only latest
	older    bool                 // the last one to register cannot hold standbys
	came     time.Time            // time of the last registration

	inventory inventory // the latest; empty unless the driver is a Lister
	unstable  time.Time // when a TaskManager was last starting, stopping or failing

	prospects map[string]prospect // of departing TaskManagers; nil while a new leader waits for registrations
}

// hired is a TaskManager that the fleet started, or adopted because of its name.
type hired struct {
	stage   stage
	since   time.Time     // when the stage began
	busy    time.Time     // when it last had a task
	pending time.Duration // its age when the platform last reported a reason for the delay
	calling bool          // a driver call is in progress
}

type stage int

const (
	coming    stage = iota // start requested
	there                  // registered
	leaving                // stop requested
	departing              // is shutting down, although the fleet has not stopped it
)

type order struct {
	name string
	stop bool
	why  string
}

func newFleet(config Fleet) *fleet {
	return &fleet{Fleet: config, hired: map[string]*hired{}, spoilt: map[string]time.Time{}, left: map[string]time.Time{}, astray: map[string]bool{}}
}

// begin restarts the grace period for a new JobManager. Nothing is started or stopped until
// TaskManagers have had time to connect to it, and jobs to request their slots.
func (f *fleet) begin() {
	f.began = time.Time{}
	for _, h := range f.hired {
		h.since, h.busy = time.Now(), time.Now() // registering needs a JobManager
	}
}

// step returns the orders that the current slot table calls for.
func (f *fleet) step(now time.Time, s *slots) []order {
	orders := f.decide(now, s)
	s.outlook, s.recruit, s.coming = f.outlook(), *f.recruit(), f.count(coming) > 0
	s.recruits = f.count(coming) + f.vacancies()
	return orders
}

func (f *fleet) decide(now time.Time, s *slots) []order {
	if f.began.IsZero() {
		f.began, f.stepped = now, now
	}
	f.wake(now)
	f.prospects = nil
	orders := slices.Concat(f.review(now, s), f.adopt(now, s), f.dropOutdatedPending(now, s))
	if now.Sub(f.began) < explainAfter { // existing TaskManagers are still registering
		return orders
	}
	wanted := f.demand(now, s)
	if hire := f.hire(now, wanted); len(hire) > 0 || wanted.waits {
		f.unstable = now
		return append(orders, hire...)
	}
	return slices.Concat(orders, f.dismiss(now, s), f.replace(now, s))
}

// wake excludes a pause of this process from all timeouts, like slots.wake. During the pause,
// another JobManager may have used an idle TaskManager, or a starting one may have registered.
func (f *fleet) wake(now time.Time) {
	if pause := now.Sub(f.stepped) - tick; pause > 0 {
		for _, h := range f.hired {
			h.since, h.busy = h.since.Add(pause), h.busy.Add(pause)
		}
	}
	f.stepped = now
}

// outlook returns the status or advice shown to jobs that wait for slots.
func (f *fleet) outlook() string {
	switch n := f.count(coming); {
	case f.trouble != "":
		return "cannot start a TaskManager: " + f.trouble
	case n > 0:
		return fmt.Sprintf("TaskManagers are starting: %d", n) + f.firstProblem()
	}
	return fmt.Sprintf("lower the parallelism, stop another job, or allow more than %d TaskManagers", f.Max)
}

// review reconciles the fleet with the slot table, and handles start and stop timeouts.
func (f *fleet) review(now time.Time, s *slots) []order {
	for name, m := range s.managers {
		if f.owns(name) {
			m.hired = true
			// Another leader may have started it, and its settings may name only one of the two.
			f.Resources = functions.Resources{Cores: max(f.Resources.Cores, m.resources.Cores), Memory: max(f.Resources.Memory, m.resources.Memory)}
			if f.hired[name] == nil {
				f.hired[name] = &hired{stage: there, since: now, busy: now}
			}
		}
	}
	var orders []order
	for _, name := range slices.Sorted(maps.Keys(f.hired)) {
		h, m := f.hired[name], s.managers[name]
		age := now.Sub(h.since)
		if h.stage == coming && f.listed(name).pending() {
			h.pending = age.Round(time.Second)
		}
		switch {
		case h.stage == coming && m != nil:
			h.stage, h.since, h.busy, f.trouble = there, now, now, ""
			f.welcome(now, m)
		case h.stage == coming && age > f.patienceFor(name) && !h.calling:
			f.trouble = fmt.Sprintf("%s has not registered within %s", name, f.patienceFor(name)) + f.problemOf(name)
			s.close(name, true) // it may still register
			orders = append(orders, f.tell(now, name, f.trouble))
			f.fail(now, name)
		case h.stage == there && m != nil && m.departing:
			h.stage = departing
		case h.stage == departing && m != nil && !m.departing: // it has restarted
			h.stage = there
		case (h.stage == there || h.stage == departing) && m == nil && !h.calling:
			f.part(now, name)
			f.astray[name] = true
			if age < steadyAfter {
				f.fail(now, name)
			}
		case h.stage == there && age >= steadyAfter && h.since.After(f.failed):
			f.failures = 0
			delete(f.spoilt, name)
		case h.stage == leaving && m == nil && !h.calling:
			f.part(now, name)
			s.close(name, false)
		case h.stage == leaving && age > leaveLimit && !h.calling:
			f.keep(now, name, s)
		}
		if m != nil && (m.used() > 0 || m.running > 0) {
			h.busy = now
		}
	}
	return orders
}

// owns reports whether a name has the fleet's pattern.
func (f *fleet) owns(name string) bool {
	number, ok := strings.CutPrefix(name, f.Name+"-")
	n, err := strconv.Atoi(number)
	return ok && err == nil && n > 0 && strconv.Itoa(n) == number
}

// demand counts the missing TaskManagers.
type demand struct {
	jobs    int  // for waiting jobs
	standby int  // for standbys without a slot
	spare   int  // for Fleet.Spare
	relief  int  // 1 if all are busy or out of memory
	waits   bool // a job is waiting for starting or missing TaskManagers
}

// demand simulates placing the waiting jobs on running, starting and additional TaskManagers. It
// skips jobs that would not fit even at Max, which would start and stop TaskManagers for nothing.
func (f *fleet) demand(now time.Time, s *slots) (d demand) {
	trial, vacant := s.managers.copied(), f.vacancies()
	for name, h := range f.hired {
		if h.stage == coming {
			trial[name] = f.recruit()
		}
	}
	for i := range s.waiting {
		r := &s.waiting[i]
		if now.Sub(r.since) >= demandAfter && r.outage == "" {
			f.fit(trial, &r.Request, &d, vacant)
		}
	}
	f.prospects = f.forDeparting(s, trial, &d, vacant)
	f.forStranded(s, &d, vacant)
	d.standby = f.forStandbys(s, trial, vacant-d.jobs)
	d.spare = filled(f.Spare-trial.room(), f.Slots)
	if d.jobs+d.standby+d.spare == 0 && trial.crowded() {
		d.relief = 1
	}
	return d
}

// fit places a request in trial, and adds the TaskManagers that it lacks to trial and d. It returns
// false if they would exceed vacant or not suit the job.
func (f *fleet) fit(trial table, r *wire.Request, d *demand, vacant int) bool {
	if short, next := r.Tasks-trial.roomFor(&r.Placement), f.recruit(); short > 0 {
		if !next.suits(&r.Placement) {
			return false
		}
		n := filled(short, next.freeFor(&r.Placement))
		if d.jobs+n > vacant {
			return false
		}
		for range n {
			d.jobs++
			trial[fmt.Sprint("missing ", d.jobs)] = f.recruit()
		}
	}
	trial.take(trial.choose(r.Tasks, &r.Placement, r.Before), &r.Placement)
	d.waits = true
	return true
}

// vacancies returns how many more TaskManagers Max allows. As in a Kubernetes Deployment, one that the
// platform is terminating does not count, unless the fleet has stopped it.
func (f *fleet) vacancies() int {
	n := f.Max - len(f.hired)
	for name, h := range f.hired {
		if h.stage == departing && f.inventory.instances[name].Terminating {
			n++
		}
	}
	return max(0, n)
}

// welcome records the labels and resources of a new TaskManager, which may differ from the
// configured ones. If it is smaller than expected, so are its successors assumed to be, for a
// period that doubles each time. It may be an exception, but if not, more starts would be futile.
func (f *fleet) welcome(now time.Time, m *taskManager) {
	switch {
	case m.resources == f.Resources:
		f.doubt = 0
	case !now.Before(f.came.Add(f.doubt)):
		f.doubt = max(2*f.doubt, maxRetryPause)
	}
	f.older = !m.spare.Follows
	f.Labels, f.latest, f.came = m.labels, m.resources, now
}

// recruit returns the expected table entry of a new TaskManager.
func (f *fleet) recruit() *taskManager {
	next := &taskManager{slots: f.Slots, labels: f.Labels, resources: f.Resources, tasks: map[string]int{}}
	next.spare.Follows = !f.older
	if f.stepped.Before(f.came.Add(f.doubt)) {
		next.resources = f.latest
	}
	return next
}

// filled returns how many TaskManagers the tasks need, at each tasks per TaskManager.
func filled(tasks, each int) int { return (max(0, tasks) + each - 1) / each }

func (f *fleet) count(in stage) int {
	n := 0
	for _, h := range f.hired {
		if h.stage == in {
			n++
		}
	}
	return n
}

// hire starts enough TaskManagers to cover the demand and Fleet.Min.
func (f *fleet) hire(now time.Time, missing demand) []order {
	if now.Before(f.resume) {
		return nil
	}
	n, why := missing.jobs+missing.standby+missing.spare+missing.relief, "jobs are waiting for slots"
	if missing.relief > 0 {
		why = "the others are busy or out of memory"
	} else if missing.jobs > 0 && len(f.prospects) > 0 {
		why = "replacing a TaskManager that is shutting down"
	} else if missing.jobs == 0 && missing.standby > 0 {
		why = "standbys are waiting for slots"
	} else if missing.jobs == 0 {
		why = fmt.Sprintf("keeping %d slots free", f.Spare)
	}
	if always := f.Min - f.count(coming) - f.count(there); always > n {
		n, why = always, fmt.Sprintf("keeping a minimum of %d", f.Min)
	}
	var orders []order
	for range min(n, f.vacancies()) {
		name := f.vacant(now)
		f.hired[name] = &hired{stage: coming, since: now, calling: true}
		orders = append(orders, order{name: name, why: why})
	}
	return orders
}

func (f *fleet) part(now time.Time, name string) {
	delete(f.hired, name)
	f.left[name] = now
}

// living returns the names of all TaskManagers that may be running, even if disconnected.
func (f *fleet) living() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(f.hired)), maps.Keys(f.astray))
	slices.Sort(names)
	return slices.Compact(names)
}

// vacant returns the lowest unused name. It avoids recently seen names if it can: that TaskManager
// may still be stopping or only disconnected, and the driver would then start nothing. Names that
// failed come last, in turn, because their disks may be the cause. Each terminating TaskManager
// makes one number above Max available.
func (f *fleet) vacant(now time.Time) string {
	const free, left, spoilt, taken = 0, 1, 2, 3
	best, least := "", taken
	for n, last := 1, f.Max; n <= last; n++ {
		name, is := fmt.Sprintf("%s-%d", f.Name, n), free
		switch {
		case f.inventory.instances[name].Terminating:
			is, last = taken, last+1
		case f.hired[name] != nil:
			is = taken
		case !f.spoilt[name].IsZero():
			is = spoilt
		case now.Sub(f.left[name]) < leaveLimit:
			is = left
		}
		if is < least || is == spoilt && least == spoilt && f.spoilt[name].Before(f.spoilt[best]) {
			best, least = name, is
		}
	}
	return best
}

// dismiss stops idle TaskManagers, except those needed for Fleet.Min and Fleet.Spare.
func (f *fleet) dismiss(now time.Time, s *slots) []order {
	more, free := f.count(there)-f.Min, s.managers.room()
	var orders []order
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(f.hired))) {
		h := f.hired[name]
		if more > 0 && h.stage == there && !h.calling && now.Sub(h.busy) >= f.Idle && free-s.managers[name].free() >= f.Spare {
			others := s.managers.where(func(m *taskManager) bool { return m != s.managers[name] })
			if s.neededForStandbys(name) || others.crowded() {
				h.busy = now
				continue
			}
			free -= s.managers[name].free()
			s.close(name, true)
			orders = append(orders, f.tell(now, name, fmt.Sprintf("%s was idle for %s", name, f.Idle)))
			more--
		}
	}
	return orders
}

func (f *fleet) tell(now time.Time, name, why string) order {
	h := f.hired[name]
	h.stage, h.since, h.calling = leaving, now, true
	return order{name: name, stop: true, why: why}
}

func (f *fleet) done(now time.Time, o order, err error, s *slots) {
	h := f.hired[o.name]
	h.calling = false
	if delete(f.astray, o.name); err != nil {
		f.astray[o.name] = true
	}
	switch {
	case err == nil:
	case o.stop && s.managers[o.name] != nil:
		f.keep(now, o.name, s)
	case h.stage == coming:
		delete(f.hired, o.name)
		f.trouble = err.Error()
		f.fail(now, o.name)
	}
}

// keep puts a TaskManager that did not stop back in service, and restarts its idle timer.
func (f *fleet) keep(now time.Time, name string, s *slots) {
	f.hired[name] = &hired{stage: there, since: now, busy: now}
	s.close(name, false)
}

// fail records a failure. Failures within one backoff period count once.
func (f *fleet) fail(now time.Time, name string) {
	f.spoilt[name], f.failed = now, now
	if !now.Before(f.resume) {
		f.resume = now.Add(backoff.Delay(retryPause, maxRetryPause, f.failures+1))
		f.failures++
	}
}

// patience returns the current registration timeout.
func (f *fleet) patience() time.Duration {
	return backoff.Delay(registerLimit, maxRegisterLimit, f.failures+1)
}
