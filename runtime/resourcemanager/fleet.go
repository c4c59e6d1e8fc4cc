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
)

const (
	// demandAfter is how long a request waits before TaskManagers are started for it: a job that restarts gets the slots that it
	// gives back.
	demandAfter = time.Second
	// registerLimit is how long the first TaskManager may take from its start until it registers. It doubles with every failure,
	// because platforms may have to make a machine first, up to maxRegisterLimit. A JobManager that was replaced knows it long before,
	// and gives nobody up who has registered with the next one.
	registerLimit    = 30 * time.Second
	maxRegisterLimit = 15 * time.Minute
	// retryPause is what follows the first failure to start one. It doubles with every further one, up to maxRetryPause.
	retryPause    = time.Second
	maxRetryPause = time.Minute
	// steadyAfter is how long a TaskManager is there before failures are forgotten: one that dies of its tasks is there for seconds.
	steadyAfter = time.Minute
	// leaveLimit is how long one that was told to end may go on before it counts as one that stays: twice what it has to move tasks.
	leaveLimit = time.Minute
)

// fleet decides which TaskManagers a driver starts and stops. It reads the slot table, and closes what is to end there.
type fleet struct {
	Fleet
	hired    map[string]*hired
	began    time.Time
	stepped  time.Time            // when it decided last
	failures int                  // without one since that stayed
	failed   time.Time            // when the last one was
	resume   time.Time            // nothing is started before
	spoilt   map[string]time.Time // when a name last failed; other names are tried first
	left     map[string]time.Time // when who had a name was last heard of
	astray   map[string]bool      // names of those that went without being told to, or at which the driver has failed: they may live
	trouble  string               // why none could be started, until one comes
	latest   functions.Resources  // of the one that came last
	doubt    time.Duration        // for which the next ones are expected to have as little
	older    bool                 // it could not hold standbys
	came     time.Time            // when it did

	inventory inventory // the latest; empty unless the driver is a Lister
	unstable  time.Time // when a TaskManager was last starting, stopping or failing
}

// hired is a TaskManager that a driver was told to start, or that has the name of one.
type hired struct {
	stage   stage
	since   time.Time     // when the stage began
	busy    time.Time     // when it had a task last
	pending time.Duration // its age when the platform last reported a reason for the delay
	calling bool          // the driver is at it
}

type stage int

const (
	coming  stage = iota // was asked for
	there                // has registered
	leaving              // was told to end
)

// order is what the driver is to do.
type order struct {
	name string
	stop bool
	why  string
}

func newFleet(config Fleet) *fleet {
	return &fleet{Fleet: config, hired: map[string]*hired{}, spoilt: map[string]time.Time{}, left: map[string]time.Time{}, astray: map[string]bool{}}
}

// begin has a JobManager that has just come tell what there is before anything is started or stopped: TaskManagers have to meet it, and jobs to ask for their slots.
func (f *fleet) begin() {
	f.began = time.Time{}
	for _, h := range f.hired {
		h.since, h.busy = time.Now(), time.Now() // nobody can register without a JobManager
	}
}

// step looks at the slots as they are, and says what the driver is to do.
func (f *fleet) step(now time.Time, s *slots) []order {
	orders := f.decide(now, s)
	s.outlook, s.recruit, s.coming = f.outlook(), *f.recruit(), f.count(coming) > 0
	s.recruits = f.count(coming) + max(0, f.Max-len(f.hired))
	return orders
}

func (f *fleet) decide(now time.Time, s *slots) []order {
	if f.began.IsZero() {
		f.began, f.stepped = now, now
	}
	f.wake(now)
	orders := slices.Concat(f.review(now, s), f.adopt(now, s), f.dropOutdatedPending(now, s))
	if now.Sub(f.began) < explainAfter { // those that are there since before still register
		return orders
	}
	wanted := f.demand(now, s)
	if hire := f.hire(now, wanted); len(hire) > 0 || wanted.waits {
		f.unstable = now
		return append(orders, hire...)
	}
	return slices.Concat(orders, f.dismiss(now, s), f.replace(now, s))
}

// wake leaves what this process has stood still itself out of all times, as that of the slots does: who was without tasks before may have
// been given some by another JobManager, and who was to come may have registered.
func (f *fleet) wake(now time.Time) {
	if pause := now.Sub(f.stepped) - tick; pause > 0 {
		for _, h := range f.hired {
			h.since, h.busy = h.since.Add(pause), h.busy.Add(pause)
		}
	}
	f.stepped = now
}

// outlook is what who waits for slots may expect.
func (f *fleet) outlook() string {
	switch n := f.count(coming); {
	case f.trouble != "":
		return "cannot start a TaskManager: " + f.trouble
	case n > 0:
		return fmt.Sprintf("TaskManagers are starting: %d", n) + f.firstProblem()
	}
	return fmt.Sprintf("lower the parallelism, stop another job, or allow more than %d TaskManagers", f.Max)
}

// review brings the fleet up to what the slot table says, and gives up whom it has waited for in vain.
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
			s.close(name, true) // it may register yet
			orders = append(orders, f.tell(now, name, f.trouble))
			f.fail(now, name)
		case h.stage == there && m == nil && !h.calling:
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

// owns says whether a name is one that the fleet gives.
func (f *fleet) owns(name string) bool {
	number, ok := strings.CutPrefix(name, f.Name+"-")
	n, err := strconv.Atoi(number)
	return ok && err == nil && n > 0 && strconv.Itoa(n) == number
}

// demand is what is missing.
type demand struct {
	jobs    int  // TaskManagers for jobs that wait
	standby int  // for standbys without a slot
	spare   int  // for slots that are to be free beside them
	relief  int  // 1 if all are busy or out of memory
	waits   bool // a job waits for those that are on their way, or are missing
}

// demand tries how jobs that wait would fit into what is there, on its way, and still to be started. What would not fit into all that
// may be started is left out: it would have them started and stopped for nothing.
func (f *fleet) demand(now time.Time, s *slots) (d demand) {
	trial, vacant := s.managers.copied(), f.Max-len(f.hired)
	for name, h := range f.hired {
		if h.stage == coming {
			trial[name] = f.recruit()
		}
	}
	for i := range s.waiting {
		r := &s.waiting[i]
		if now.Sub(r.since) < demandAfter || r.outage != "" {
			continue
		}
		n := 0
		if short, next := r.Tasks-trial.roomFor(&r.Placement), f.recruit(); short > 0 {
			if !next.suits(&r.Placement) {
				continue
			}
			if n = filled(short, next.freeFor(&r.Placement)); d.jobs+n > vacant {
				continue
			}
		}
		for range n {
			d.jobs++
			trial[fmt.Sprint("missing ", d.jobs)] = f.recruit()
		}
		trial.take(trial.choose(r.Tasks, &r.Placement, r.Before), &r.Placement)
		d.waits = true
	}
	f.forStranded(s, &d, vacant)
	d.standby = f.forStandbys(s, trial, vacant-d.jobs)
	d.spare = filled(f.Spare-trial.room(), f.Slots)
	if d.jobs+d.standby+d.spare == 0 && trial.crowded() {
		d.relief = 1
	}
	return d
}

// welcome learns from a TaskManager that has come: who starts them may give them others than it was said. One with less than expected is taken for
// the rule for a while, which doubles each time: all may be so, and would be started in vain one after the other, or only that one.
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

// recruit is a TaskManager as it is expected when it comes.
func (f *fleet) recruit() *taskManager {
	next := &taskManager{slots: f.Slots, labels: f.Labels, resources: f.Resources, tasks: map[string]int{}}
	next.spare.Follows = !f.older
	if f.stepped.Before(f.came.Add(f.doubt)) {
		next.resources = f.latest
	}
	return next
}

// filled is how many TaskManagers so many tasks take, of which each has room for some.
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

// hire has as many started as are missing, and as are always there.
func (f *fleet) hire(now time.Time, missing demand) []order {
	if now.Before(f.resume) {
		return nil
	}
	n, why := missing.jobs+missing.standby+missing.spare+missing.relief, "jobs are waiting for slots"
	if missing.relief > 0 {
		why = "the others are busy or out of memory"
	} else if missing.jobs == 0 && missing.standby > 0 {
		why = "standbys are waiting for slots"
	} else if missing.jobs == 0 {
		why = fmt.Sprintf("keeping %d slots free", f.Spare)
	}
	if always := f.Min - f.count(coming) - f.count(there); always > n {
		n, why = always, fmt.Sprintf("keeping a minimum of %d", f.Min)
	}
	var orders []order
	for range min(n, f.Max-len(f.hired)) {
		name := f.vacant(now)
		f.hired[name] = &hired{stage: coming, since: now, calling: true}
		orders = append(orders, order{name: name, why: why})
	}
	return orders
}

// part gives up a TaskManager that is not heard of any more.
func (f *fleet) part(now time.Time, name string) {
	delete(f.hired, name)
	f.left[name] = now
}

// living are the names of all that may run, also of those that are only cut off.
func (f *fleet) living() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(f.hired)), maps.Keys(f.astray))
	slices.Sort(names)
	return slices.Compact(names)
}

// vacant is the lowest name that nobody has. Where there are others, it is none whose TaskManager was heard of a moment ago: that one may
// still be ending, or only be cut off, and a driver starts nothing beside it. Names that failed come last, in turn, because
// their disks may be the cause. Each terminating TaskManager makes one number above Max available.
func (f *fleet) vacant(now time.Time) string {
	const free, left, spoilt, taken = 0, 1, 2, 3
	best, least := "", taken
	for n, last := 1, f.Max; n <= last; n++ {
		name, is := fmt.Sprintf("%s-%d", f.Name, n), free
		switch {
		case f.hired[name] != nil:
			is = taken
		case f.inventory.instances[name].Terminating:
			is, last = taken, last+1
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

// dismiss has those end that were without tasks for long, but for as many as are always there, and as have the slots that are to be free.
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

// done takes notice that the driver has done as it was told, or could not.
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

// keep has one that was to end be there again: it is told anew when it has had no task for as long again.
func (f *fleet) keep(now time.Time, name string, s *slots) {
	f.hired[name] = &hired{stage: there, since: now, busy: now}
	s.close(name, false)
}

// fail counts a failure. Those that come together are one.
func (f *fleet) fail(now time.Time, name string) {
	f.spoilt[name], f.failed = now, now
	if !now.Before(f.resume) {
		f.resume = now.Add(backoff.Delay(retryPause, maxRetryPause, f.failures+1))
		f.failures++
	}
}

// patience is how long one may take to register.
func (f *fleet) patience() time.Duration {
	return backoff.Delay(registerLimit, maxRegisterLimit, f.failures+1)
}
