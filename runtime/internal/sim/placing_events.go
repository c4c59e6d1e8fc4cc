package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
)

// labels draws what a TaskManager has.
func (y *yard) labels() functions.Labels {
	labels := functions.Labels{}
	if y.random.IntN(4) > 0 {
		labels["zone"] = string(rune('a' + y.random.IntN(3)))
	}
	if y.random.IntN(3) == 0 {
		labels["disk"] = "ssd"
	}
	return labels
}

// offered draws the cores and the memory of a TaskManager.
func (y *yard) offered() functions.Resources {
	if y.sizes == nil || y.sizes.IntN(8) == 0 { // it is of an earlier release
		return functions.Resources{}
	}
	return functions.Resources{Cores: float64(1 + y.sizes.IntN(4)), Memory: (1 + y.sizes.Int64N(8)) << 30}
}

// placement draws where a job is to run.
func (y *yard) placement() functions.Placement {
	p := functions.Placement{SlotGroup: []string{"", "", "default", "bills", "ads"}[y.random.IntN(5)]}
	if y.random.IntN(3) == 0 {
		p.Labels = y.labels()
	}
	if y.sizes != nil { // quarters add up exactly, also where they are checked
		p.PerTask = functions.Resources{Cores: []float64{0, 0, 0.25, 0.75, 1, 2}[y.sizes.IntN(6)], Memory: y.sizes.Int64N(3) << 30}
	}
	switch y.random.IntN(4) {
	case 0:
		p.Strategy = functions.PackTasks
	case 1:
		p.SpreadOver = "zone"
	}
	return p
}

// happen makes one thing happen.
func (y *yard) happen() {
	names := slices.Sorted(maps.Keys(y.jobs))
	machines := slices.DeleteFunc(slices.Sorted(maps.Keys(y.machines)), func(name string) bool { return y.machines[name].endpoint == nil })
	switch n := y.random.IntN(20); {
	case n < 8 || len(names) == 0:
		name := fmt.Sprintf("job-%d", y.second)
		y.jobs[name] = &placedJob{tasks: 1 + y.random.IntN(5), placement: y.placement(), asks: y.second}
		y.say("%s comes: %d tasks, %+v", name, y.jobs[name].tasks, y.jobs[name].placement)
	case n < 12:
		name := names[y.random.IntN(len(names))]
		y.say("%s ends", name)
		y.leave(name)
		delete(y.jobs, name)
	case n < 14:
		name := names[y.random.IntN(len(names))]
		y.jobs[name].placement, y.jobs[name].tasks = y.placement(), 1+y.random.IntN(5)
		y.say("%s is deployed anew: %d tasks, %+v", name, y.jobs[name].tasks, y.jobs[name].placement)
		y.restart(name)
	case n < 15 && len(y.machines) < 8:
		y.hire()
	case n < 17 && len(machines) > 0:
		name := machines[y.random.IntN(len(machines))]
		y.say("%s is killed", name)
		y.lose(name)
	case n < 18:
		failing := !y.driver.failing.Load()
		y.driver.failing.Store(failing)
		y.say("the driver fails: %v", failing)
	case n < 19:
		y.takeover()
	}
	y.settle()
}

// hire has somebody start a TaskManager by hand.
func (y *yard) hire() {
	y.machines[fmt.Sprintf("host-%d-%d", y.second, len(y.machines))] = &machine{slots: 1 + y.random.IntN(6), labels: y.labels(), resources: y.offered(), comes: y.second}
}

// lose ends a TaskManager, and with it all its tasks.
func (y *yard) lose(name string) {
	m := y.machines[name]
	delete(y.machines, name)
	y.network.Leave(m.endpoint)
	y.settle()
}

// takeover has another ResourceManager lead, which hears of the jobs that run from their JobManager.
func (y *yard) takeover() {
	y.say("takeover")
	y.end()
	y.network.Leave(y.resources)
	y.network.Leave(y.jobManager)
	y.driver.take()
	y.lead()
	for _, name := range slices.Sorted(maps.Keys(y.machines)) {
		if y.machines[name].endpoint != nil {
			y.beat(name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(y.jobs)) {
		if j := y.jobs[name]; len(j.places) == 0 {
			j.asks, j.before = y.second, nil
		} else {
			j.found = y.second + y.random.IntN(4)
		}
	}
}

// find tells the ResourceManager of slots that a job has had since before it led.
func (y *yard) find(job string) {
	j := y.jobs[job]
	j.found = 0
	hold := &wire.Hold{Attempt: wire.Attempt{Job: job, Attempt: j.attempt}, Placement: j.placement}
	for _, place := range j.places {
		hold.Places = append(hold.Places, wire.Place{Endpoint: place})
	}
	y.jobManager.Send(y.resources.Name(), hold)
	y.settle()
}

// yardDriver is a resourcemanager.Driver that only listens.
type yardDriver struct {
	failing atomic.Bool
	mu      sync.Mutex // guards orders; a leaf
	orders  []string
}

func (d *yardDriver) Start(_ context.Context, name string) error { return d.put("start " + name) }
func (d *yardDriver) Stop(_ context.Context, name string) error  { return d.put("stop " + name) }

func (d *yardDriver) put(order string) error {
	if d.failing.Load() {
		return errors.New("the platform is away")
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.orders = append(d.orders, order)
	return nil
}

// take returns what was ordered, sorted: several orders come at once, each in a goroutine of its own.
func (d *yardDriver) take() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	orders := d.orders
	d.orders = nil
	slices.Sort(orders)
	return orders
}

// obey does as the driver was told.
func (y *yard) obey(order string) {
	verb, name, _ := strings.Cut(order, " ")
	m := y.machines[name]
	switch {
	case verb == "start" && m == nil:
		y.Started++
		y.machines[name] = &machine{slots: y.fleet.Slots, labels: y.fleet.Labels, resources: y.fleet.Resources, comes: y.second + 1 + y.random.IntN(10)}
	case verb == "stop" && m != nil && m.endpoint == nil:
		delete(y.machines, name)
	case verb == "stop" && m != nil:
		m.leaves = true
		for _, job := range slices.Sorted(maps.Keys(y.jobs)) {
			if y.tasksOf(y.jobs[job], name) > 0 {
				y.leave(job)
			}
		}
	}
	y.say("%s", order)
}
