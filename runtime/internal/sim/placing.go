package sim

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/resourcemanager"
)

const (
	// placingTrouble is how long things happen in a run of Place, in virtual seconds, and placingCalm how long nothing does afterwards:
	// longer than the longest pause of a fleet that has failed to start TaskManagers.
	placingTrouble = 120
	placingCalm    = 180
	// placingRest is the end of the latter, in which no job is to be moved any more.
	placingRest = 60
	// placingSettle stands for the half minute after which jobs are spread anew.
	placingSettle = 5 * time.Second
)

// Placing is what came of a run of Place.
type Placing struct {
	Seed                   uint64
	Check, Violation       string // empty: none
	Told                   []string
	Grants, Moves, Started int
}

// yard is a cluster without functions: a real ResourceManager, and what it hears of TaskManagers, of jobs and of a Driver.
type yard struct {
	Placing
	random     *rand.Rand
	sizes      *rand.Rand // draws cores and memory; nil in a run where nobody names any
	network    *wire.Network
	leadership uint64
	jobManager *wire.Endpoint
	resources  *wire.Endpoint
	end        func()
	fleet      resourcemanager.Fleet
	driver     *yardDriver
	machines   map[string]*machine
	jobs       map[string]*placedJob
	second     int
}

// machine is a TaskManager.
type machine struct {
	endpoint  *wire.Endpoint // nil: it is on its way
	comes     int            // when
	slots     int
	labels    functions.Labels
	resources functions.Resources
	leaves    bool
}

// placedJob is a job as its JobManager knows it.
type placedJob struct {
	attempt   uint64
	tasks     int
	placement functions.Placement
	places    []string // of its tasks; none while it waits
	before    []string // the same when it asks anew with all slots in hand, as behind a final epoch
	asks      int      // when it asks for slots; 0: it has
	told      string   // why it waits
	found     int      // when a JobManager that has taken over finds its tasks; 0: it has
}

// Place makes the run of a seed in which jobs, TaskManagers and a fleet come, go and fail, and compares what the ResourceManager grants
// with where the jobs are to run. It is called in a bubble of testing/synctest, whose clock it moves.
func Place(seed uint64) *Placing {
	random := rand.New(rand.NewPCG(seed, 0x5043))
	y := &yard{
		Placing: Placing{Seed: seed}, random: random, network: runtime.Local(), driver: &yardDriver{}, machines: map[string]*machine{}, jobs: map[string]*placedJob{},
	}
	if seed%3 > 0 {
		y.sizes = rand.New(rand.NewPCG(seed, 0x5253))
	}
	if random.IntN(2) == 0 {
		y.fleet = resourcemanager.Fleet{
			Driver: y.driver, Name: "tm", Min: random.IntN(2), Max: 1 + random.IntN(4), Slots: 1 + random.IntN(4), Spare: random.IntN(4), Idle: 10 * time.Second, Labels: y.labels(),
			Resources: y.offered(),
		}
	}
	y.lead()
	for range 1 + random.IntN(4) {
		y.hire()
	}
	for y.second = 1; y.second < placingTrouble+placingCalm && y.Check == ""; y.second++ {
		if y.second < placingTrouble && random.IntN(3) == 0 {
			y.happen()
		}
		moves := y.Moves
		y.pass()
		if y.second > placingTrouble+placingCalm-placingRest && y.Moves > moves {
			y.violate("rest", "a job is moved, though nothing has happened for long")
		}
	}
	y.judge()
	y.end()
	return &y.Placing
}

// lead has the next ResourceManager lead.
func (y *yard) lead() {
	y.leadership++
	ctx, cancel := context.WithCancel(context.Background())
	y.jobManager = y.network.Join(runtime.LeaderName(runtime.JobManager, y.leadership))
	y.resources = y.network.Join(runtime.LeaderName(runtime.ResourceManager, y.leadership))
	manager := resourcemanager.New(y.resources, resourcemanager.Config{Settle: placingSettle, Fleet: y.fleet, Log: slog.New(slog.DiscardHandler)})
	var done sync.WaitGroup
	done.Go(func() {
		if err := manager.Run(ctx); err != nil {
			y.violate("roles", "the resourcemanager ended: %v", err)
		}
	})
	y.end = func() {
		cancel()
		done.Wait()
	}
	time.Sleep(time.Second / 2) // its clock never ticks together with ours
}

func (y *yard) say(format string, args ...any) {
	y.Told = append(y.Told, fmt.Sprintf("%3d ", y.second)+fmt.Sprintf(format, args...))
}

func (y *yard) violate(check, format string, args ...any) {
	if y.Check == "" {
		y.Check, y.Violation = check, fmt.Sprintf(format, args...)
	}
}

// pass lets a second pass.
func (y *yard) pass() {
	for _, name := range slices.Sorted(maps.Keys(y.machines)) {
		y.beat(name)
	}
	for _, name := range slices.Sorted(maps.Keys(y.jobs)) {
		if j := y.jobs[name]; j.found > 0 && j.found <= y.second {
			y.find(name)
		}
		if j := y.jobs[name]; j.asks > 0 && j.asks <= y.second {
			j.asks, j.told = 0, ""
			j.attempt++
			y.jobManager.Send(y.resources.Name(), &wire.Request{Attempt: wire.Attempt{Job: name, Attempt: j.attempt}, Tasks: j.tasks, Placement: j.placement})
			y.settle()
		}
	}
	time.Sleep(time.Second)
	y.settle()
}

// beat is a second of a TaskManager: it comes, tells how it is, or ends when it is rid of its tasks.
func (y *yard) beat(name string) {
	m := y.machines[name]
	offer := &wire.Offer{Slots: m.slots, Labels: m.labels, Resources: m.resources}
	for _, job := range slices.Sorted(maps.Keys(y.jobs)) {
		j := y.jobs[job]
		if n := y.tasksOf(j, name); n > 0 {
			offer.Running += n
			if !slices.Contains(offer.Groups, j.placement.Group()) {
				offer.Groups = append(offer.Groups, j.placement.Group())
			}
		}
	}
	switch {
	case m.endpoint == nil && m.comes > y.second:
		return
	case m.endpoint == nil:
		m.endpoint = y.network.Join(name)
		y.say("%s comes with %d slots, %s and %s", name, m.slots, m.resources, m.labels)
	case m.leaves && offer.Running == 0:
		y.lose(name)
		return
	case m.leaves:
		offer.Slots = 0
	}
	m.endpoint.Send(y.resources.Name(), offer)
	y.settle()
}

func (y *yard) tasksOf(j *placedJob, taskManager string) (n int) {
	for _, place := range j.places {
		if place == taskManager {
			n++
		}
	}
	return n
}

// settle lets everybody do what there is to do.
func (y *yard) settle() {
	for synctest.Wait(); ; synctest.Wait() {
		received, err := y.jobManager.Receive()
		if err != nil {
			y.violate("wire", "%v", err)
		}
		orders := y.driver.take()
		if len(received)+len(orders) == 0 {
			return
		}
		for _, r := range received {
			y.hear(r.Message)
		}
		for _, o := range orders {
			y.obey(o)
		}
	}
}

// hear does what a JobManager does with what it is told.
func (y *yard) hear(message wire.Message) {
	switch m := message.(type) {
	case *wire.Grant:
		y.granted(m)
	case *wire.Waiting:
		if j := y.jobs[m.Job]; j != nil && j.attempt == m.Attempt.Attempt {
			j.told = m.For
		}
	case *wire.Rebalance:
		j := y.jobs[m.Job]
		if j == nil || j.attempt != m.Attempt.Attempt || j.asks > 0 || y.second < placingTrouble && y.random.IntN(4) == 0 { // it is busy with something else
			return
		}
		y.Moves++
		y.say("%s moves: %s", m.Job, m.Why)
		y.restart(m.Job)
	case *wire.Lost:
		y.say("%s is lost", m.TaskManager)
		for _, name := range slices.Sorted(maps.Keys(y.jobs)) {
			if y.tasksOf(y.jobs[name], m.TaskManager) > 0 {
				y.fail(name)
			}
		}
	}
}

// restart has a job ask for other slots while it holds those that it has.
func (y *yard) restart(job string) {
	j := y.jobs[job]
	if len(j.places) == 0 || j.found > 0 { // the ResourceManager does not know of them
		y.leave(job)
		return
	}
	j.places, j.before, j.asks = nil, j.places, y.second
}

// fail ends the tasks of a job, which keeps its slots until it asks for others after some seconds.
func (y *yard) fail(job string) {
	j := y.jobs[job]
	j.places, j.before, j.asks, j.found = nil, nil, y.second+y.random.IntN(5), 0
}

// leave ends the tasks of a job, gives their slots back, and has it ask for others.
func (y *yard) leave(job string) {
	j := y.jobs[job]
	j.places, j.before, j.asks, j.found = nil, nil, y.second, 0
	y.jobManager.Send(y.resources.Name(), &wire.Release{Attempt: wire.Attempt{Job: job, Attempt: j.attempt}})
}
